"""How soon Chromium that has never seen a page paints something, how soon the first row of a table is there, and how
much is loaded: the median of several runs.

The pages alternate, so that other load on the machine affects all of them equally.

    .run/flower-venv/bin/python Benchmarks/paint.py http://127.0.0.1:5555/ http://127.0.0.1:5556/workers --runs 15
"""
import argparse
from statistics import median

from playwright.sync_api import Browser, sync_playwright

PAINT = """() => new Promise(resolve => new PerformanceObserver(list => {
    const paint = list.getEntriesByName('first-contentful-paint')[0];
    if (paint) resolve(paint.startTime);
}).observe({type: 'paint', buffered: true}))"""
ROW = """() => new Promise(resolve => {
    const row = () => document.querySelector('tbody td:not(:empty)');
    const look = () => row() ? resolve(performance.now()) : requestAnimationFrame(look);
    look();
})"""
BYTES = "() => [...performance.getEntriesByType('navigation'), ...performance.getEntriesByType('resource')]" \
        ".reduce((sum, one) => sum + (one.transferSize || 0), 0)"


def look(browser: Browser, url: str) -> tuple[float, float, float]:
    """Milliseconds until the first paint and until the first row, and the KB loaded."""
    context = browser.new_context(viewport={"width": 1440, "height": 900})
    page = context.new_page()
    page.goto(url, wait_until="commit")
    row = page.evaluate(ROW)
    page.wait_for_load_state("load")
    found = page.evaluate(PAINT), row, page.evaluate(BYTES) / 1000
    context.close()
    return found


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("urls", nargs="+")
    parser.add_argument("--runs", type=int, default=15)
    options = parser.parse_args()
    found: dict[str, list[tuple[float, float, float]]] = {url: [] for url in options.urls}
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path="/usr/bin/chromium-headless-shell", chromium_sandbox=False)
        for _ in range(options.runs):
            for url, looks in found.items():
                looks.append(look(browser, url))
        browser.close()
    for url, looks in found.items():
        paint, row, size = (median(figures) for figures in zip(*looks, strict=True))
        print(f"{url}: first paint {paint:.0f} ms, first row {row:.0f} ms, {size:.0f} KB")


main()
