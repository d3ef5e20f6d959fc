"""Reads pages, follows their links and submits their forms over HTTP, without a browser.

`Reader` has the methods of `Browser` that need no scripts or styles. Selectors are CSS, plus `:text-is('…')` and
`:has-text('…')` for links, buttons, headings and captions. The contents of a closed `<details>` count as visible.
"""
import re
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from typing import TypeVar
from urllib.parse import urlencode, urljoin, urlsplit

from bs4 import BeautifulSoup, NavigableString, Tag

from .monitor import Client

INLINE = {"a", "b", "code", "em", "i", "small", "span", "strong", "time"}
Found = TypeVar("Found")


def text_of(element: Tag) -> str:
    def parts(node: Tag) -> str:
        if not isinstance(node, Tag):
            return node if type(node) is NavigableString else ""
        inner = "" if node.has_attr("hidden") else "".join(map(parts, node.children))
        return inner if node.name in INLINE else f" {inner} "
    return " ".join(parts(element).split())


def parse(html: str) -> BeautifulSoup:
    page = BeautifulSoup(html, "html.parser")
    for element in page.find_all(["a", "button", "caption", "h2"]):
        element["data-text"] = text_of(element)
    return page


def value_of(field: Tag) -> str:
    if field.name == "select":
        option = field.find("option", selected=True) or field.option
        return option.get("value", option.text)
    return field.get("value", field.text)


class Reader:
    """One user with their cookies. Like a browser, it waits for an element by following the page's live updates."""

    def __init__(self) -> None:
        self.url = ""
        self.page = parse("")
        self._clients: dict[str, Client] = {}

    @property
    def client(self) -> Client:
        origin = urljoin(self.url, "/")
        return self._clients.setdefault(origin, Client(origin))

    def open(self, url: str, *statuses: int, form: list[tuple[str, str]] | None = None) -> str:
        """Follows redirects, expects 200 or one of `statuses`, and returns the title. With `form`, it posts."""
        # For a link to "?", urljoin would keep the current query.
        self.url = urljoin(self.url.partition("?")[0], url).partition("#")[0]
        path = self.url.removeprefix(self.client.url) or "/"
        headers = {"Accept": "text/html"}
        if form is None:
            answer = self.client.get(path, None, headers)
        else:
            answer = self.client.post(path, form, None, {**headers, "Origin": self.client.url})
        if answer.status in (302, 303):
            return self.open(answer.headers["location"], *statuses)
        assert answer.status in (statuses or [200]), f"{self.url}: {answer.status} {text_of(parse(answer.text))}"
        self.page = parse(answer.text)
        return text_of(self.page.title)

    def reload(self) -> "Reader":
        self.open(self.url)
        return self

    def until(self, condition: Callable[[], Found], what: str, seconds: float = 30) -> Found:
        """Applies live updates until the condition is true, and returns its value."""
        if found := condition():
            return found
        for html in self._updates(time.monotonic() + seconds):
            self.page.main.clear()
            self.page.main.append(parse(html))
            if found := condition():
                return found
        raise AssertionError(f"{self.url} does not show {what}. It says: {text_of(self.page)[:3000]}")

    def _updates(self, deadline: float) -> Iterator[str]:
        if not (main := self.page.select_one("main[data-live]")):
            return
        cookies = "; ".join(f"{name}={value}" for name, value in self.client.cookies.items())
        with closing(self.client.connect()) as connection:
            # The same updates as at /changes, but each has the whole of <main>.
            connection.request("GET", main["data-live"].replace("/changes", "/stream", 1), headers={"Cookie": cookies})
            socket = connection.sock
            stream = connection.getresponse()
            event = []
            assert stream.status == 200, f"the updates of {self.url}: {stream.status}"
            while (left := deadline - time.monotonic()) > 0:
                socket.settimeout(left)
                try:
                    line = stream.readline().decode()
                except TimeoutError:
                    return
                assert line, f"the updates of {self.url} have ended"
                if line != "\n":
                    event.append(line.removeprefix("data: "))
                    continue
                if event[:1] == ["event: main\n"]:
                    yield "".join(event[1:])
                event = []

    def all(self, selector: str) -> list[Tag]:
        selector = re.sub(r":text-is\(('.*?')\)", r"[data-text=\1]", selector)
        return self.page.select(re.sub(r":has-text\(('.*?')\)", r"[data-text*=\1]", selector))

    def find(self, selector: str) -> Tag:
        return self.until(lambda: self.all(selector), selector)[0]

    def text(self, selector: str = "body") -> str:
        return text_of(self.find(selector))

    def texts(self, selector: str) -> list[str]:
        return [text_of(element) for element in self.all(selector)]

    def wait_text(self, selector: str, text: str) -> str:
        """Waits for an element that contains `text`, and returns its whole text."""
        return self.until(lambda: [one for one in self.texts(selector) if text in one], f"{text!r} in {selector}")[0]

    def rows(self, selector: str) -> list[list[str]]:
        return [[text_of(cell) for cell in row.find_all(["td", "th"], recursive=False)]
                for row in self.all(f"{selector} > tbody > tr")]

    def cells(self) -> dict[str, dict[str, str]]:
        """The key of each row -> the label of each cell (`name` for the first) -> its text."""
        return {row["data-key"]: {cell.get("data-label", "name"): text_of(cell) for cell in row.find_all("td")}
                for row in self.all("tr[data-key]")}

    def pairs(self, selector: str) -> dict[str, str]:
        return {text_of(element.dt): text_of(element.dd) for element in self.all(selector)}

    def value(self, selector: str) -> str:
        return value_of(self.find(selector))

    def fill(self, selector: str, text: str) -> None:
        self.find(selector)["value"] = text

    def choose(self, selector: str, value: str) -> None:
        self.find(f"{selector} option[value='{value}']")["selected"] = ""

    def click(self, selector: str) -> None:
        """Follows a link, ticks a checkbox or submits a button's form."""
        element = self.find(selector)
        assert not element.has_attr("disabled"), f"{selector} is disabled"
        if element.name == "a":
            self.open(element["href"])
        elif element.get("type") == "checkbox":
            element["checked"] = ""
        else:
            assert element.name == "button" and element.get("type") != "button", f"{selector} needs a browser"
            form = self.find(f"#{element['form']}") if element.has_attr("form") else element.find_parent("form")
            self._send(form, element)

    def send(self, selector: str) -> None:
        """Submits a form that has no button."""
        self._send(self.find(selector), Tag(name="button"))

    def submit(self, selector: str, notice: str) -> str:
        """Presses a button, and returns the monitor's notice, which must contain `notice`."""
        self.click(selector)
        assert notice in (said := self.text(".notice-line")), said
        return said

    def _send(self, form: Tag, button: Tag) -> None:
        fields = []
        for field in form.select("input, select, textarea") + self.all(f"select[form='{form.get('id')}']") + [button]:
            if field.has_attr("name") and (field.get("type") != "checkbox" or field.has_attr("checked")):
                value = value_of(field)
                assert value or not field.has_attr("required"), f"a browser would not submit {field}"
                assert re.fullmatch(field.get("pattern", "(?s).*"), value), f"a browser would not submit {field}"
                fields.append((field["name"], value))
        action = urljoin(self.url, button.get("formaction") or form.get("action", ""))
        if form.get("method") == "post":
            self.open(action, form=fields)
        else:
            self.open(f"{urlsplit(action).path}?{urlencode(fields)}")
