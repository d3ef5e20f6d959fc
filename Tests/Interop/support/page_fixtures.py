"""The fixtures of the tests that look at the monitor's pages, for import by them: a house a module, a window a test.

CHARD_TEST_SHOTS names a folder for pictures of every page in every look.
"""
import os
import re
from pathlib import Path

import pytest

from . import browser as browser_module
from .looking import House
from .reader import Reader

SHOTS = os.environ.get("CHARD_TEST_SHOTS")
FLAWS = (Path(__file__).parent / "accessible.js").read_text()
# Not by a selector, for which Playwright puts a large script into each page.
BURIED = (Path(__file__).parent / "buried_buttons.js").read_text()
HEADING = """[document.querySelector('h1')].every(one =>
    one?.checkVisibility({visibilityProperty: true}) && one.offsetWidth > 0 && one.offsetHeight > 0)"""
LOOKS = {"desk": {}, "phone": {"width": 390, "height": 844}}
MARKS = [pytest.mark.chard,
         pytest.mark.skipif(browser_module.missing() is not None, reason=str(browser_module.missing()))]


@pytest.fixture(scope="module")
def place(services):
    """The URL of a vhost of the module's own."""
    with services.virtual_host("looking") as url:
        yield url


@pytest.fixture(scope="module")
def house(place, services, tmp_path_factory, request):
    """What the module's HOUSE says (a dict, see `House`), else a plain one."""
    house = House(tmp_path_factory.mktemp("looking"), place, services.backend, services.management,
                  **getattr(request.module, "HOUSE", {}))
    yield house
    house.close()


@pytest.fixture
def page(house, request):
    """A `Reader` without cookies. The monitor's log is shown if the test fails."""
    request.node.workers = [*getattr(request.node, "workers", []), house.monitor.process]
    return Reader()


@pytest.fixture(scope="module")
def _browser(chromium):
    chromium.problems()
    yield chromium
    chromium.look()                                       # closes the window, whose page would go on asking


@pytest.fixture
def browser(_browser, house, request):
    """A new window; no script may fail, nothing may be missing, no error be written to the console."""
    request.node.workers = [house.monitor.process]
    _browser.look()
    _browser.problems()
    yield _browser
    if SHOTS:
        shoot(_browser, request.node.name)
    problems = [line for line in _browser.problems() if "ERR_ABORTED" not in line]
    assert not problems, "\n".join(problems)


def shoot(browser, name):
    """Keeps a picture of the page, if somebody wants pictures."""
    if SHOTS:
        Path(SHOTS).mkdir(parents=True, exist_ok=True)
        browser.shot(Path(SHOTS) / f"{re.sub(r'[^a-z0-9-]+', '-', name)}.png")


def cells(browser):
    """What the tables of the page say: the keys of their rows -> the labels of the cells (`name` the first) -> text."""
    return browser.evaluate("""() => Object.fromEntries([...document.querySelectorAll('tr[data-key]')].map(row => [
        row.dataset.key, Object.fromEntries([...row.cells].map(cell => [cell.dataset.label ?? 'name',
        cell.innerText.trim().replace(/\\s+/g, ' ')]))]))""")


def submit(browser, selector, notice):
    """Presses a button, and waits for what the monitor says of it."""
    browser.click(selector)
    return browser.wait_text(".notice", notice)


def flaws(browser, url, pages, look, enter=None):
    """What makes these pages (name -> path) hard to use in a look, light and dark: name -> lines, for those where something
    does.

    `enter()` logs in.
    """
    browser.look(**LOOKS[look])
    if enter:
        enter()
    found = {}
    for name, path in pages.items():
        browser.scheme("light")
        browser.open(url + path)
        browser.wait_for(HEADING)
        for scheme in ("light", "dark"):
            browser.scheme(scheme)
            lines = browser.evaluate(FLAWS)
            if lines:
                found[f"{name}-{scheme}"] = lines
            shoot(browser, f"{name}-{look}-{scheme}")
        if look == "desk" and (lines := browser.evaluate(BURIED)):
            found[f"{name}-buttons"] = lines
    return found


def moves(browser, url, changes, updates=2, attempts=3):
    """What moved on a page while it was brought up to date at least so often: `changes()` gives reason to.

    A problem that begins or ends may move the Overview, and a busy machine causes some. Then it looks again.
    """
    browser.open(url)
    browser.wait_for("document.querySelector('.live')?.dataset.state === 'live'")
    browser.evaluate("""() => {
        window.moved = []; window.updates = 0;
        const problems = () => document.querySelectorAll('.verdict .findings > li').length
            + (document.querySelector('.verdict h1')?.textContent ?? '').replace(/[0-9.,]+/g, '');
        const findings = () => document.querySelector('.findings')?.textContent.replace(/\\s+/g, ' ') ?? '';
        window.problems = new Set([problems()]);
        window.findings = new Set([findings()]);
        document.addEventListener('chard:updated', () => {
            window.updates++;
            window.problems.add(problems());
            window.findings.add(findings());
        });
        new PerformanceObserver(list => list.getEntries().forEach(one => window.moved.push([one.value,
            one.sources.map(source => source.node?.outerHTML?.slice(0, 160) ?? source.node?.nodeValue)])))
            .observe({type: 'layout-shift'});
    }""")
    changes()
    browser.wait_for(f"window.updates >= {updates}")
    moved = [one for one in browser.evaluate("window.moved") if one[0] > 0.005]
    if moved and attempts > 1 and browser.evaluate("window.problems.size") > 1:
        return moves(browser, url, changes, updates, attempts - 1)
    return moved
