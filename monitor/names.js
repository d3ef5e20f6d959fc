// The monitor never shortens a name, because any part of it can be the one that differs from its neighbours. A long
// name wraps instead. Browsers do not break lines at dots or underscores, so this adds <wbr> there, which changes
// neither what is copied nor what a search finds. Templates need no markup for it.

/** A word that is too long for a narrow column, and is not an ID. */
const longWord = /(?![\da-f-]{25})\S{25,}/g;
/** What is left alone: IDs and arguments, which may be shortened, code, and whatever cannot contain HTML. */
const others = ".clip, .line, .run-arguments, .values, .log, .sides, pre, textarea, option, svg, canvas";
/** In characters. A table's column is at least as wide as its longest part. */
const longestPart = 36;
const anyPart = new RegExp(`.{1,${longestPart}}`, "gu");

/** A dotted path breaks at its dots. Other names, and parts that are still too long, also break at _, - and /. */
function parts(word) {
  const dotted = word.split(/(?<=[.@])(?=\w)/);
  return dotted
    .flatMap((part) => (dotted.length < 3 || part.length > longestPart ? part.split(/(?<=[_/-])(?=[^_/-])/) : part))
    .flatMap((part) => part.match(anyPart));
}

/** Lets the long names in `root` wrap. Call it once for new content. */
export function wrapNames(root) {
  const found = [];
  for (const walker = document.createTreeWalker(root, NodeFilter.SHOW_TEXT); walker.nextNode();) {
    const text = walker.currentNode;
    if (text.data.search(longWord) >= 0 && !text.parentElement?.closest(others)) found.push(text);
  }
  for (const text of found) {
    // One element for the whole text: in a flex container, each part would otherwise be an item of its own.
    const span = document.createElement("span");
    span.className = "long-name";
    let from = 0;
    for (const { 0: word, index } of text.data.matchAll(longWord)) {
      let end = index;
      for (const part of parts(word).slice(0, -1)) {
        end += part.length;
        span.append(text.data.slice(from, end), document.createElement("wbr"));
        from = end;
      }
    }
    span.append(text.data.slice(from));
    text.replaceWith(span);
  }
}

wrapNames(document.body);
