// Keeps a page up to date: `main[data-live]` names a stream of Server-Sent Events: the HTML of <main>, then what is different in
// it. It is morphed into the page, so that focus, selection, scroll, open details and typed text stay. Without this script the
// page is a page. It is quiet in hidden tabs, and can be paused.

import { wrapNames } from "./names.js";

const main = document.querySelector("main[data-live]");
const live = document.querySelector(".live");
const output = live?.querySelector("output");
const pauseButton = live?.querySelector("[data-pause]");
const firstWait = 1000;
const longestWait = 30000;

let source = null;
/** The HTML that came last, cut before each <. */
let pieces = [];
let wait = firstWait;
let timer = 0;
let isPaused = false;
let offlineSince = null;
let hasZone = false;

/** Tells the server whose times its pages shall tell: the reader's, or UTC. */
function tellZone() {
  let isUTC = false;
  try {
    isUTC = localStorage.getItem("chard-clock") === "utc";
  } catch {
    // Storage may be forbidden: the system's clock then.
  }
  const zone = isUTC ? "UTC" : Intl.DateTimeFormat().resolvedOptions().timeZone || "UTC";
  document.documentElement.dataset.zone = zone;
  const path = new URL("..", import.meta.url).pathname;
  document.cookie = `chard_zone=${zone}; Path=${path}; Max-Age=31536000; SameSite=Lax`;
  hasZone = true;
}

const clock = (date) => date.toLocaleTimeString([], {
  hour: "2-digit", minute: "2-digit", second: "2-digit", timeZone: document.documentElement.dataset.zone,
});

function show(state, text) {
  if (!live || (live.dataset.state === state && output.textContent === text)) return;
  live.dataset.state = state;
  output.textContent = text;
  output.title = text;
}

function open() {
  if (source || isPaused || document.hidden || !hasZone) return;
  clearTimeout(timer);
  source = new EventSource(main.dataset.live);
  source.addEventListener("open", () => {
    wait = firstWait;
    offlineSince = null;
    show("live", "live");
  });
  source.addEventListener("main", (event) => take(event.data));
  source.addEventListener("change", (event) => take(JSON.parse(event.data)
    .map((part) => (typeof part === "string" ? part : pieces.slice(part[0], part[0] + part[1]).join(""))).join("")));
  source.addEventListener("end", () => {
    close();
    isPaused = true;
    show("offline", "session expired: reload the page");
  });
  source.addEventListener("failure", (event) => show("offline", event.data || "no response"));
  source.addEventListener("error", () => {
    close();
    offlineSince ??= new Date();
    show("offline", `offline since ${clock(offlineSince)}`);
    timer = setTimeout(open, wait * (0.75 + Math.random() / 2));
    wait = Math.min(wait * 2, longestWait);
  });
}

function take(html) {
  pieces = html.split(/(?=<)/);
  const isHeld = update(html);
  if (isPaused) return;
  isHeld ? show("held", "paused while you read") : show("live", "live");
}

function close() {
  clearTimeout(timer);
  source?.close();
  source = null;
}

function pause(paused) {
  isPaused = paused;
  pauseButton.setAttribute("aria-pressed", String(paused));
  pauseButton.textContent = paused ? "Resume" : "Pause";
  if (paused) {
    close();
    show("paused", `paused at ${clock(new Date())}`);
  } else {
    show("connecting", "connecting …");
    open();
  }
}

if (main && window.EventSource) {
  pauseButton?.addEventListener("click", () => pause(!isPaused));
  document.addEventListener("visibilitychange", () => (document.hidden ? close() : open()));
  addEventListener("pagehide", close);
  addEventListener("pageshow", open);
}
// To find out a zone takes browsers a tenth of a second: the page is to be seen first.
requestAnimationFrame(() => setTimeout(() => {
  tellZone();
  if (main && window.EventSource) open();
}));

// MARK: Morphing

/** Puts new HTML into <main>. Returns whether lists were held still. */
function update(html) {
  const template = document.createElement("template");
  template.innerHTML = html;
  wrapNames(template.content);
  const isHeld = [...main.querySelectorAll("[data-hold]")].some(isInUse);
  morphChildren(main, template.content);
  document.dispatchEvent(new CustomEvent("chard:updated"));
  return isHeld;
}

/** Whether somebody reads or works in it: its rows then stay where they are, and only what they say changes. */
function isInUse(element) {
  return element.matches(":hover") || element.contains(document.activeElement) ||
    element.querySelector("input:checked:not([data-all]), details[open]") !== null;
}

// Not `node.id`: a form's is the field of that name, when it has one.
const keyOf = (node) => (node.nodeType === 1 ? node.getAttribute("id") || node.getAttribute("data-key") : null);

const isSame = (one, other) =>
  one.nodeType === other.nodeType && one.nodeName === other.nodeName && keyOf(one) === keyOf(other);

function morphChildren(parent, next) {
  const held = parent.nodeType === 1 && parent.matches("[data-hold]") && isInUse(parent);
  if (held) return updateHeld(parent, next);
  const keyed = new Map();
  for (const child of parent.children) if (keyOf(child)) keyed.set(keyOf(child), child);
  const wantedKeys = new Set([...next.childNodes].map(keyOf).filter(Boolean));
  let place = parent.firstChild;
  for (const wanted of [...next.childNodes]) {
    const key = keyOf(wanted);
    const known = key && keyed.get(key);
    if (place && isSame(place, wanted)) {
      morph(place, wanted);
      place = place.nextSibling;
    } else if (known && known.nodeName === wanted.nodeName && isKept(known)) {
      parent.insertBefore(known, place);
      morph(known, wanted);
    } else {
      const fresh = document.importNode(wanted, true);
      // In its place rather than before it: what nobody works with is made anew, and nothing moves down.
      if (place && key && keyOf(place) && !(isKept(place) && wantedKeys.has(keyOf(place)))) {
        const after = place.nextSibling;
        place.replaceWith(fresh);
        place = after;
      } else {
        parent.insertBefore(fresh, place);
      }
    }
  }
  while (place) {
    const after = place.nextSibling;
    place.remove();
    place = after;
  }
}

/** A row that has the focus, a mark or something open is moved; others are made anew, which is cheaper. */
const isKept = (row) => row.contains(document.activeElement) || row.querySelector("input:checked, details[open], canvas") !== null;

function updateHeld(parent, next) {
  const wanted = new Map();
  for (const child of next.children) if (keyOf(child)) wanted.set(keyOf(child), child);
  for (const child of parent.children) {
    const row = wanted.get(keyOf(child));
    if (row) morph(child, row);
    else markGone(child);
  }
}

/** A held card that no longer exists shows its `data-if-gone` note, and its buttons stop working. */
function markGone(card) {
  const note = card.querySelector("[data-if-gone]");
  if (!note) return;
  note.hidden = false;
  for (const button of card.querySelectorAll("button")) button.disabled = true;
}

function morph(old, next) {
  if (old.nodeType !== 1) {
    if (old.nodeValue !== next.nodeValue) old.nodeValue = next.nodeValue;
    return;
  }
  if (old.hasAttribute("data-keep")) return;
  if (old.isEqualNode(next)) return;
  morphAttributes(old, next);
  if (old.nodeName === "TEXTAREA") {
    if (old.value === old.defaultValue) old.value = next.defaultValue;
    return;
  }
  morphChildren(old, next);
}

/** What a person has set himself stays: values, marks, what is open. */
function morphAttributes(old, next) {
  const own = old.nodeName === "DETAILS" || old.nodeName === "DIALOG" ? ["open"] : [];
  if (old.nodeName === "INPUT") own.push("checked");
  const untouched = old.nodeName === "INPUT" && old.value === old.defaultValue && old !== document.activeElement;
  if (old.nodeName === "INPUT" && !untouched && old.type !== "hidden" && old.type !== "checkbox") own.push("value");
  for (const { name, value } of [...next.attributes]) {
    if (!own.includes(name) && old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  // Chart.js gives its canvas a size of its own.
  for (const { name } of old.nodeName === "CANVAS" ? [] : [...old.attributes]) {
    if (!own.includes(name) && !next.hasAttribute(name)) old.removeAttribute(name);
  }
}

// MARK: Small services of every page

/** How many tasks are marked, and what they are: `3 × shop.charge_card`. */
function countMarks() {
  const rows = [...document.querySelectorAll("tbody input[type=checkbox]:checked")].map((box) => box.closest("tr"));
  const names = new Map();
  for (const name of rows.map((row) => row.querySelector("td.name a")?.textContent ?? "task")) names.set(name, (names.get(name) ?? 0) + 1);
  const again = rows.filter((row) => row.querySelector("[data-again]")).length;
  const text = [...names].map(([name, count]) => `${count} × ${name}`).join(", ") + (again ? `; ${again} of them once more` : "");
  for (const one of document.querySelectorAll("[data-marked]")) one.textContent = rows.length;
  for (const one of document.querySelectorAll("[data-marked-names]")) one.textContent = `: ${text}`;
}
document.addEventListener("change", (event) => event.target.matches?.("table input[type=checkbox]") && countMarks());
document.addEventListener("chard:updated", countMarks);

/** What opens has the field to type in ready, unless somebody was quicker and types already. */
document.addEventListener("toggle", ({ target }) => {
  if (target.open && !target.querySelector(":is(input, select, textarea):focus")) target.querySelector("[data-first]")?.focus();
}, true);

/** "all" boxes mark the others of their table. */
document.addEventListener("change", (event) => {
  if (!event.target.matches?.("input[data-all]")) return;
  for (const box of event.target.closest("form, table").querySelectorAll("tbody input[type=checkbox]")) {
    box.checked = event.target.checked;
  }
  countMarks();
});

/** A click elsewhere, or Escape, closes an open action. */
document.addEventListener("click", (event) => {
  for (const details of document.querySelectorAll("details.action[open]")) {
    if (!details.contains(event.target)) details.open = false;
  }
});
document.addEventListener("keydown", (event) => {
  if (event.key !== "Escape") return;
  for (const details of document.querySelectorAll("details.action[open]")) {
    details.open = false;
    details.querySelector("summary").focus();
  }
});

/** `data-copy` copies its value. */
document.addEventListener("click", async (event) => {
  const button = event.target.closest?.("[data-copy]");
  if (!button) return;
  const text = button.textContent;
  try {
    await navigator.clipboard.writeText(button.dataset.copy);
    button.textContent = "Copied";
  } catch {
    button.textContent = "Copy failed";
  }
  setTimeout(() => (button.textContent = text), 1500);
});

/** Python also writes and reads NaN, Infinity and -Infinity; numbers of the same length take their place here. */
const withoutWords = (text) =>
  text.replace(/"(?:[^"\\]|\\.)*"|-?Infinity|NaN/g, (part) => (part.startsWith('"') ? part : "1".repeat(part.length)));

/** What is no JSON is told before it is sent, so that nothing typed is lost. */
document.addEventListener("input", (event) => {
  if (!event.target.matches?.("textarea[data-json]")) return;
  let problem = "";
  try {
    if (event.target.value || event.target.dataset.json !== "optional") JSON.parse(withoutWords(event.target.value));
  } catch (error) {
    problem = `Invalid JSON: ${error.message}`;
  }
  event.target.setCustomValidity(problem);
});

// On a phone tabs and chips scroll sideways: the page's own entry shall be in sight.
for (const strip of document.querySelectorAll(".chips, .tabs")) {
  const current = strip.querySelector("[aria-current]");
  if (!current || strip.scrollWidth <= strip.clientWidth) continue;
  strip.scrollLeft += current.getBoundingClientRect().left - strip.getBoundingClientRect().left - strip.clientWidth / 3;
}

// A tall graph has its first step halfway down, and would open on an empty corner.
for (const graph of document.querySelectorAll(".graph")) {
  const first = graph.querySelector(".node")?.getBoundingClientRect();
  if (first) graph.scrollTop += first.top - graph.getBoundingClientRect().top - (graph.clientHeight - first.height) / 2;
}

// A notice is told once: reloading the page must not tell it again.
const address = new URL(location.href);
if (address.searchParams.has("notice")) {
  address.searchParams.delete("notice");
  address.searchParams.delete("failed");
  history.replaceState(history.state, "", address);
}
