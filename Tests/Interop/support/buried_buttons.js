// Opens each action of a page, and lists the buttons that a click would then miss. Tests without a browser cannot tell.
() => {
  const found = [];
  for (const action of document.querySelectorAll("details.action")) {
    if (!action.checkVisibility()) continue;
    action.open = true;
    for (const button of action.querySelectorAll(":scope > summary, button")) {
      button.scrollIntoView({ block: "center", inline: "nearest" });
      const box = button.getBoundingClientRect();
      const hit = document.elementFromPoint(box.x + box.width / 2, box.y + box.height / 2);
      if (!button.contains(hit)) found.push(`cannot be clicked: ${button.outerHTML.slice(0, 120)}`);
    }
    action.open = false;
  }
  return found;
}
