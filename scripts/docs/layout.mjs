// A TypeDoc plugin that shortens the client's reference, and gives it stable anchors.
import { Converter, Reflection, ReflectionKind } from "typedoc";
import { MarkdownTheme, ModuleRouter } from "typedoc-plugin-markdown";

/** @param {import("typedoc").Application} app */
export function load(app) {
  app.converter.on(Converter.EVENT_RESOLVE_END, removeInheritedMethods, 1_000);
  app.renderer.defineRouter("named-anchors", NamedAnchors);
  app.renderer.defineTheme("compact", CompactTheme);
}

/**
 * Each method is described once, in the type that declares it. Inherited properties stay, so that a table of
 * options is complete.
 * @param {import("typedoc").Context} context
 */
function removeInheritedMethods({ project }) {
  for (const method of project.getReflectionsByKind(ReflectionKind.Method)) {
    if (method.isDeclaration() && method.inheritedFrom) project.removeReflection(method);
  }
}

/**
 * Names anchors as `interface-keys` and `keys-get`. The default ones are numbered, as in `get-3`, so a new
 * method would redirect the guides' links.
 */
class NamedAnchors extends ModuleRouter {
  /**
   * @override
   * @param {import("typedoc").RouterTarget} target
   */
  buildAnchors(target) {
    if (!(target instanceof Reflection) || target.parent === undefined) return;
    const isExport = target.parent.isProject();
    if (!isExport && !target.kindOf(ReflectionKind.Method)) return;
    const scope = isExport ? ReflectionKind.singularString(target.kind).split(" ")[0] : target.parent.name;
    const anchor = `${scope}-${target.name}`.toLowerCase().replaceAll(/[^\w-]/g, "");
    this.anchors.set(target, anchor);
    this.fullUrls.set(target, `${this.fullUrls.get(target.project)}#${anchor}`);
  }
}

/** Omits the sections that only repeat a signature's types, and keeps their descriptions. */
class CompactTheme extends MarkdownTheme {
  /**
   * @override
   * @param {Parameters<MarkdownTheme["getRenderContext"]>[0]} page
   */
  getRenderContext(page) {
    const context = super.getRenderContext(page);
    const { partials, helpers } = context;
    partials.inheritance = () => "";
    partials.signatureReturns = ({ parameters = [], comment }) => {
      const notes = parameters.flatMap(({ name, comment }) =>
        comment ? [`- \`${name}\`: ${helpers.getCommentParts(comment.summary)}`] : [],
      );
      const returns = comment?.getTag("@returns");
      if (returns) notes.push(`- Returns ${helpers.getCommentParts(returns.content)}`);
      return notes.join("\n");
    };
    return context;
  }
}
