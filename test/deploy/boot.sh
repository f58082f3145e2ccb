#!/bin/sh
# Assembles the files of a Machine (machine.ts), and stays as its first process. Runs in new namespaces.
#   boot.sh FOLDER NAME IMAGE [mount|copy INSIDE OUTSIDE]...
set -eu
cd "$1"
hostname "$2"
image=$3
shift 3

# overlay LAYER LOWER INSIDE
overlay() {
  mkdir -p "layers/$1" "work/$1" "root$3"
  mount -t overlay overlay -o "lowerdir=$2,upperdir=$PWD/layers/$1,workdir=$PWD/work/$1" "root$3"
}

mkdir -p base/dev base/proc base/root base/run base/home
mkdir -m 1777 base/tmp
for name in bin sbin lib lib64; do ln -s "usr/$name" "base/$name"; done
overlay top "${image:+$image/layers/top:}$PWD/base" /
for name in usr etc var; do overlay "$name" "${image:+$image/layers/$name:}/$name" "/$name"; done
mount -t proc proc root/proc
mount -t tmpfs tmpfs root/dev
cp -a /dev/null /dev/zero /dev/random /dev/urandom /dev/tty root/dev

while [ $# -gt 0 ]; do
  mkdir -p "root$2"
  if [ "$1" = mount ]; then mount --bind "$3" "root$2"; else overlay "copy$#" "$3" "$2"; fi
  shift 3
done

# The shell reaps the orphans of the namespace.
exec chroot root sh -c 'echo booted; while :; do sleep 3600; done'
