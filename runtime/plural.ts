/** `plural(2, "shard")` is "2 shards", and `plural(1, "shard has", "shards have")` is "1 shard has". */
export function plural(count: number, one: string, many: string = `${one}s`): string {
  return `${count} ${count === 1 ? one : many}`;
}
