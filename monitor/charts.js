// Draws every <canvas data-chart='{…}'> with Chart.js (Debian's libjs-chart.js, the global `Chart`), and redraws it in
// place when its data change. Inside the canvas stands a table for readers without scripts.
//
//   {"type": "line" | "area" | "bar" | "steps", "unit": "s" | "/s" | "" | "%" | " MiB", "stacked": false,
//    "times": [seconds since 1970, …], "labels": ["a", …] (instead of times),
//    "link": "/tasks?" (a click goes there, with from and to), "isLogarithmic": false,
//    "series": [{"name": "failed", "color": "series-2", "values": [1, null, …], "link": "state=FAILURE&" (where it has some)}]}
//
// What the page lists as changed, <li data-changed="seconds since 1970">, is marked on each chart of times.

import { wrapNames } from "./names.js";

const charts = new Map();
const probe = document.createElement("i");
probe.hidden = true;
const tip = document.createElement("div");
tip.className = "chart-tip";
tip.hidden = true;
document.body.append(probe, tip);

/** The colour of a custom property as the theme has it now. */
function color(name, alpha = 1) {
  probe.style.color = `var(--${name})`;
  const value = getComputedStyle(probe).color;
  return alpha === 1 ? value : value.replace(/^rgb\((.*)\)$/, (_, parts) => `rgba(${parts.replaceAll(" ", ", ").replaceAll(",,", ",")}, ${alpha})`);
}

function figure(value, unit) {
  if (value === null || !Number.isFinite(value)) return "–";
  if (unit === "s") return duration(value);
  const text = value >= 1e6 ? `${trim(value / 1e6)} M` : value >= 1e4 ? `${trim(value / 1e3)} k` : trim(value);
  return unit === "%" ? `${text} %` : text + unit;
}

/** The same units as Format.duration: `1 min 40 s`, not `1.67 min`. */
function duration(seconds) {
  if (seconds === 0) return "0 s";
  if (seconds < 0.0009995) return `${trim(seconds * 1e6)} µs`;
  if (seconds < 0.9995) return `${trim(seconds * 1e3)} ms`;
  if (seconds < 59.95) return `${trim(seconds)} s`;
  const whole = Math.round(seconds);
  const [size, unit, restSize, restUnit] =
    whole < 3600 ? [60, "min", 1, "s"] : whole < 86400 ? [3600, "h", 60, "min"] : [86400, "d", 3600, "h"];
  const rest = Math.floor((whole % size) / restSize);
  return `${Math.floor(whole / size)} ${unit}${rest ? ` ${rest} ${restUnit}` : ""}`;
}

const trim = (value) => String(Number(value.toPrecision(value >= 100 ? 4 : 3)));

/** By the clock that the page tells. */
const zone = () => ({ timeZone: document.body.dataset.zone || "UTC" });

function clock(seconds, interval) {
  const date = new Date(seconds * 1000);
  if (interval >= 86400) return date.toLocaleDateString([], { day: "numeric", month: "short", ...zone() });
  const parts = { hour: "2-digit", minute: "2-digit", hourCycle: "h23", ...zone() };
  if (interval < 60) parts.second = "2-digit";
  return date.toLocaleTimeString("en-GB", parts);
}

const changed = () => [...document.querySelectorAll("li[data-changed]")];

/** What was changed: its place among the points of a chart, not whole, and what the page says of it. */
function marks(data) {
  const times = data.times ?? [];
  if (times.length < 2) return [];
  const step = times[1] - times[0];
  return changed()
    .map((item) => ({
      place: (Number(item.dataset.changed) - times[0]) / step,
      text: item.querySelector("a").textContent,
    }))
    .filter(({ place }) => place >= 0 && place < times.length);
}

const markLines = {
  id: "marks",
  afterDatasetsDraw(chart, _, { lines = [] }) {
    const { ctx, chartArea: area, scales } = chart;
    ctx.save();
    ctx.strokeStyle = ctx.fillStyle = color("muted");
    ctx.setLineDash([3, 3]);
    for (const { place } of lines) {
      // A point stands for the time from it to the next; a bar's middle is where a line has the beginning.
      const x = Math.min(scales.x.getPixelForValue(place - (scales.x.options.offset ? 0.5 : 0)), area.right);
      ctx.beginPath();
      ctx.moveTo(x, area.top);
      ctx.lineTo(x, area.bottom);
      ctx.stroke();
      ctx.beginPath();
      ctx.moveTo(x - 4, area.top);
      ctx.lineTo(x + 4, area.top);
      ctx.lineTo(x, area.top + 6);
      ctx.fill();
    }
    ctx.restore();
  },
};

const isEmpty = (data) => data.series.every(({ values }) => values.every((value) => value == null));

const emptyNote = {
  id: "empty",
  afterDraw({ ctx, width, height }, _, { isShown }) {
    if (!isShown) return;
    ctx.save();
    ctx.font = `13px ${Chart.defaults.font.family}`;
    ctx.textAlign = "center";
    ctx.fillStyle = color("muted");
    ctx.fillText("No data in this period", width / 2, height / 2);
    ctx.restore();
  },
};

/** Labels for a logarithmic axis of seconds: round durations, not powers of ten. */
const roundDurations = [1e-6, 1e-5, 1e-4, 0.001, 0.01, 0.1, 1, 10, 60, 600, 3600, 21600, 86400, 864000];

function durationTicks(data) {
  const values = data.series.flatMap((one) => one.values).filter((value) => value > 0);
  const first = Math.max(0, roundDurations.findLastIndex((tick) => tick <= Math.min(...values)));
  const last = roundDurations.findIndex((tick) => tick >= Math.max(...values));
  return roundDurations.slice(first, last < 0 ? undefined : Math.max(last, first + 1) + 1);
}

/** Seconds between labels on the time axis, so that they fall on round times and do not touch. */
function labelInterval(span, step, width) {
  const intervals = [10, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 14400, 21600, 43200, 86400, 172800];
  return intervals.find((one) => one >= step && (span + step) / one <= width / 64) ?? intervals.at(-1);
}

/** Labels the points in which a round time on the reader's clock falls. */
function timeTicks(times, width) {
  if (times.length < 2) return times.map((time, value) => ({ value, label: clock(time, 60) }));
  const step = times[1] - times[0];
  const interval = labelInterval(times.at(-1) - times[0], step, width);
  const [hours, minutes] = clock(times[0], 60).split(":").map(Number);
  const offset = hours * 3600 + minutes * 60 - Math.floor(times[0] / 60) * 60;
  return times.flatMap((time, value) => {
    const round = Math.ceil((time + offset) / interval) * interval - offset;
    return round < time + step ? [{ value, label: clock(round, interval) }] : [];
  });
}

/** What a click at a point leads to: its failures where it has some, else all its tasks. */
const linkAt = (data, place) => data.series.find((one) => one.link && one.values[place] > 0)?.link ?? "";

function datasets(data) {
  return data.series.map((series, place) => {
    const name = series.color ?? `series-${(place % 8) + 1}`;
    const isBar = data.type === "bar";
    return {
      label: series.name,
      data: series.values,
      borderColor: color(name),
      backgroundColor: data.type === "area" ? color(name, 0.16) : color(name),
      fill: data.type === "area" ? (data.stacked && place > 0 ? "-1" : "origin") : false,
      borderWidth: isBar ? 0 : 1.5,
      borderJoinStyle: "round",
      // Dashes mark the sum of the rest, and a line whose colour is already taken.
      borderDash: name === "series-8" || data.series.findIndex((one) => one.color === name) < place ? [4, 3] : [],
      categoryPercentage: 1,
      barPercentage: 0.82,
      // A lone point has no line to be seen by.
      pointRadius: ({ dataIndex: at, dataset: { data: all } }) =>
        all[at] != null && all[at - 1] == null && all[at + 1] == null ? 2 : 0,
      pointHoverRadius: 3,
      pointHitRadius: 8,
      stepped: data.type === "steps",
      spanGaps: false,
      stack: data.stacked ? "all" : undefined,
    };
  });
}

const element = (tag, ...children) => {
  const made = document.createElement(tag);
  made.append(...children);
  return made;
};

/** Shows a chart's tooltip beside the pointer, and inside the window. */
function showTip({ chart, tooltip }) {
  tip.hidden = tooltip.opacity === 0;
  if (tip.hidden) return;
  const rows = tooltip.dataPoints.map(({ dataset }, place) => {
    const row = element("li", dataset.label, element("b", ...tooltip.body[place].lines));
    row.style.setProperty("--swatch", dataset.borderColor);
    return row;
  });
  const notes = tooltip.footer.map((text) => element("p", text));
  tip.replaceChildren(element("b", ...tooltip.title), element("ul", ...rows), ...notes);
  wrapNames(tip);
  const { left, top } = chart.canvas.getBoundingClientRect();
  const { clientWidth, clientHeight } = document.documentElement;
  const [x, gap] = [left + tooltip.caretX, 12];
  const fitsRight = x + tip.offsetWidth + 2 * gap <= clientWidth;
  tip.style.left = `${Math.max(gap, fitsRight ? x + gap : x - gap - tip.offsetWidth)}px`;
  tip.style.top = `${Math.max(gap, Math.min(top, clientHeight - tip.offsetHeight - gap))}px`;
}
// A finger does not leave the chart as a pointer does.
for (const type of ["scroll", "pointerdown"]) addEventListener(type, () => (tip.hidden = true), { passive: true });

const legendOf = (canvas) => [...canvas.closest(".chart").querySelectorAll(".legend button")];

/** Gives the legend (chart.html) the colours of the series, and marks the hidden ones. A live update resets both. */
function paintLegend(chart) {
  const isBlank = !chart.options.scales.x.display;
  legendOf(chart.canvas).forEach((button, place) => {
    const { borderColor, borderDash } = chart.data.datasets[place];
    button.style.visibility = isBlank ? "hidden" : "";
    button.style.setProperty("--swatch", borderColor);
    button.classList.toggle("dashed", borderDash.length > 0);
    button.setAttribute("aria-pressed", chart.isDatasetVisible(place));
  });
}

document.addEventListener("click", ({ target }) => {
  const button = target.closest?.(".legend button");
  const chart = charts.get(button?.closest(".chart").querySelector("canvas"))?.chart;
  if (!chart) return;
  const place = legendOf(chart.canvas).indexOf(button);
  chart.setDatasetVisibility(place, !chart.isDatasetVisible(place));
  chart.update("none");
  paintLegend(chart);
});

function options(data) {
  const hasData = !isEmpty(data);
  const lines = hasData ? marks(data) : [];
  const logTicks = data.isLogarithmic && hasData ? durationTicks(data) : undefined;
  // A fixed width, so that nothing moves when the scale changes.
  const axisWidth = { s: 52, " MiB": 62 }[data.unit] ?? 46;
  const ticks = { color: color("muted"), font: { size: 11 }, maxRotation: 0, autoSkipPadding: 24 };
  return {
    animation: false,
    responsive: true,
    maintainAspectRatio: false,
    normalized: true,
    interaction: { mode: "index", intersect: false },
    // To the tasks of that time.
    onClick: (_, items) => {
      if (!data.link || items.length === 0) return;
      const from = data.times[items[0].index];
      const step = data.times[1] - data.times[0];
      location.href = `${document.body.dataset.prefix}${data.link}${linkAt(data, items[0].index)}from=${from}&to=${from + step}`;
    },
    onHover: (event, items) => (event.native.target.style.cursor = data.link && items.length ? "pointer" : ""),
    layout: { padding: { right: 4 } },
    scales: {
      x: {
        display: hasData,
        stacked: data.stacked ?? false,
        grid: { display: false, drawBorder: false, tickLength: 4 },
        ticks: { ...ticks, autoSkip: !data.times },
        afterTickToLabelConversion: (axis) => {
          if (data.times) axis.ticks = timeTicks(data.times, axis.chart.width - axisWidth);
        },
      },
      y: {
        display: hasData,
        type: logTicks ? "logarithmic" : "linear",
        stacked: data.stacked ?? false,
        beginAtZero: !logTicks,
        min: logTicks?.[0],
        max: logTicks?.at(-1),
        suggestedMax: data.unit === "s" ? 0.001 : data.unit === "/s" ? 0.1 : 1,
        grid: { color: color("line"), drawBorder: false, drawTicks: false },
        afterBuildTicks: (axis) => logTicks && (axis.ticks = logTicks.map((value) => ({ value }))),
        ticks: {
          ...ticks,
          padding: 6,
          autoSkipPadding: 4,
          maxTicksLimit: logTicks ? undefined : 5,
          // Counts have no fractions.
          precision: data.unit ? undefined : 0,
          callback: (value) => figure(value, data.unit ?? ""),
        },
        afterFit: (axis) => hasData && (axis.width = axisWidth),
      },
    },
    plugins: {
      marks: { lines },
      empty: { isShown: !hasData },
      legend: { display: false },
      tooltip: {
        enabled: false,
        external: showTip,
        callbacks: {
          title: (items) => data.times
            ? new Date(data.times[items[0].dataIndex] * 1000).toLocaleString([], zone()) : items[0].label,
          label: (item) => figure(item.raw, data.unit ?? ""),
          footer: (items) => [
            ...lines.filter(({ place }) => Math.floor(place) === items[0].dataIndex).map(({ text }) => text),
            ...(data.link ? [linkAt(data, items[0].dataIndex) ? "Click: the failures" : "Click: the tasks"] : []),
          ],
        },
      },
    },
  };
}

function draw(canvas, isForced) {
  const text = canvas.dataset.chart + changed().map((item) => item.dataset.changed).join();
  const known = charts.get(canvas);
  if (known && known.text === text && !isForced) return;
  let data;
  try {
    data = JSON.parse(canvas.dataset.chart);
  } catch {
    return;
  }
  const labels = data.times ?? data.labels ?? [];
  if (known) {
    known.text = text;
    known.chart.data.labels = labels;
    known.chart.data.datasets = datasets(data).map((next, place) => {
      const old = known.chart.data.datasets[place];
      return old && old.label === next.label ? Object.assign(old, next) : next;
    });
    known.chart.options = options(data);
    known.chart.update("none");
    return;
  }
  const type = data.type === "bar" ? "bar" : "line";
  const chart = new Chart(canvas, { type, data: { labels, datasets: datasets(data) }, options: options(data), plugins: [emptyNote, markLines] });
  charts.set(canvas, { chart, text });
}

let isAsked = false;

/** Chart.js is large: it comes where there is a chart, and after the page is to be seen. */
function fetchLibrary() {
  if (isAsked || !document.querySelector("canvas[data-chart]")) return;
  isAsked = true;
  const script = document.createElement("script");
  script.src = new URL("chart.js", import.meta.url);
  script.addEventListener("load", () => drawAll());
  requestAnimationFrame(() => setTimeout(() => document.head.append(script)));
}

function drawAll(isForced = false) {
  if (!window.Chart) return fetchLibrary();
  Chart.defaults.font.family = getComputedStyle(document.body).fontFamily;
  for (const [canvas, { chart }] of charts) {
    if (canvas.isConnected) continue;
    chart.destroy();
    charts.delete(canvas);
    tip.hidden = true;
  }
  for (const canvas of document.querySelectorAll("canvas[data-chart]")) draw(canvas, isForced);
  for (const { chart } of charts.values()) paintLegend(chart);
}

document.addEventListener("chard:updated", () => drawAll());
document.addEventListener("chard:theme", () => drawAll(true));
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => drawAll(true));
drawAll();
