"""Draws the throughput of the Python workers as an SVG bar chart.

`make bench BENCH='--only python'` writes it beside its results. To draw docs/performance.svg from them:

    python3 Benchmarks/chart.py .run/bench/results.json >docs/performance.svg
"""

import json
import sys
from html import escape
from pathlib import Path
from statistics import median

#: The cases of python_apps.py that get a panel, with its title.
PANELS = {
    "10 ms body": "Task that uses 10 ms of CPU, default settings",
    "no-op": "No-op task, default settings",
    "no-op, prefetch 1,000": "No-op task, prefetch of 1,000",
}
NAMES = {"chard": "Chard", "celery": "Celery", "dramatiq": "Dramatiq"}
WIDTH = 640
MARGIN = 16
BAR_LEFT = 96
BAR_WIDTH = 470
ROW = 26


def rates(runs: list[dict], case: str) -> dict[str, float]:
    """Each worker's median, fastest first. Discarded runs do not count."""
    by_worker: dict[str, list[float]] = {}
    for run in runs:
        if run["case"] == case and "problem" not in run:
            by_worker.setdefault(run["worker"], []).append(run["rate"])
    return dict(sorted(((name, median(values)) for name, values in by_worker.items()), key=lambda pair: -pair[1]))


def label(x: float, y: int, text: str, style: str = "") -> str:
    return f'<text x="{x:.0f}" y="{y}"{style}>{escape(text)}</text>'


def svg(found: dict) -> str:
    parts = []
    y = 0
    for case, title in PANELS.items():
        medians = rates(found["python"]["throughput"], case)
        y += ROW + 4
        parts.append(label(MARGIN, y, f"{title}: tasks per second", ' font-weight="bold"'))
        for worker, rate in medians.items():
            y += ROW
            width = BAR_WIDTH * rate / max(medians.values())
            colour = "#1a7f4b" if worker == "chard" else "#9aa4b2"
            parts += [
                label(MARGIN, y, NAMES.get(worker, worker)),
                f'<rect x="{BAR_LEFT}" y="{y - 14}" width="{width:.0f}" height="18" fill="{colour}"/>',
                label(BAR_LEFT + width + 6, y, f"{rate:,.0f}"),
            ]
        y += 8
    y += ROW
    parts.append(label(MARGIN, y, "Medians. Each panel has its own scale.", ' font-size="12" fill="#59636e"'))
    head = (
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{y + MARGIN}" '
        'font-family="sans-serif" font-size="14" fill="#1f2328">'
    )
    return "\n".join([head, '<rect width="100%" height="100%" fill="#fff"/>', *parts, "</svg>\n"])


if __name__ == "__main__":
    sys.stdout.write(svg(json.loads(Path(sys.argv[1]).read_text())))
