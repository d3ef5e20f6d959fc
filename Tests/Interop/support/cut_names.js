// Which of `names` a page shows, and which it cuts off: evaluated in the page by test_browser_names.py.
(names) => {
  // A name can be spread over several text nodes, so this searches the text of the whole page.
  let text = "";
  const nodes = [];
  const walker = document.createTreeWalker(document.querySelector("main"), NodeFilter.SHOW_TEXT);
  while (walker.nextNode()) {
    const node = walker.currentNode;
    if (!node.parentElement.checkVisibility() || node.parentElement.closest("canvas, title, option, .sr")) continue;
    if (!node.previousSibling?.matches?.("wbr") && !node.parentElement.matches("tspan")) text += " ";
    nodes.push({ node, start: text.length });
    text += node.data;
  }

  /** The boxes that must contain an element's text. What a reader can scroll to is not cut off. */
  function limits(element) {
    if (element.closest(".node")) return [element.closest(".node").querySelector(".node-box")];
    const found = [];
    for (let one = element; one; one = one.parentElement) {
      const { overflowX } = getComputedStyle(one);
      if (overflowX === "auto") break;
      if (overflowX !== "visible") found.push(one);
    }
    return found;
  }

  function isWhole(from, to) {
    const [first, last] = [from, to - 1].map((place) => nodes.findLast(({ start }) => start <= place));
    const range = new Range();
    range.setStart(first.node, from - first.start);
    range.setEnd(last.node, to - last.start);
    const box = range.getBoundingClientRect();
    return limits(first.node.parentElement).map((one) => one.getBoundingClientRect()).every((limit) =>
      box.left >= limit.left - 1 && box.right <= limit.right + 1 &&
      box.top >= limit.top - 2 && box.bottom <= limit.bottom + 2);
  }

  const [shown, cut] = [new Set(), new Set()];
  for (const name of names) {
    for (let at = text.indexOf(name); at >= 0; at = text.indexOf(name, at + 1)) {
      (isWhole(at, at + name.length) ? shown : cut).add(name);
    }
  }
  // The server shortens with an ellipsis.
  for (const [match, before, after] of text.matchAll(/([\w.@-]{8,})…|…([\w.@-]{8,})/g)) {
    if (names.some((name) => name.includes(before ?? after))) cut.add(match);
  }
  const tooWide = [document.documentElement, ...document.querySelectorAll(".scroll")]
    .map((one) => one.scrollWidth - one.clientWidth).filter((pixels) => pixels > 0);
  return { shown: [...shown], cut: [...cut], tooWide };
}
