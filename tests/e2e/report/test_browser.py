"""Reports work as files in Chromium: links, downloads by keyboard, tooltips, the Gantt chart and narrow windows."""

import csv
import io
import re
import shutil
import struct
import zlib
from pathlib import Path
from urllib.parse import urldefrag, urlparse
from urllib.request import url2pathname

import pytest
from typer.testing import CliRunner

from ksched import evaluate
from ksched.cli.app import app
from ksched.report import metric, open_results, plot, write_report
from ksched.report.analysis.comparison import compare_for_report
from ksched.report.charts.by_policy import over_workloads
from ksched.report.charts.names import with_safe_names
from ksched.report.export.latex import escape
from tests.unit.report.invented import invented

playwright = pytest.importorskip("playwright.sync_api", reason="needs Playwright from the extra dev, and Chromium")
pytestmark = [pytest.mark.slow, pytest.mark.needs("chromium")]

ROOT = Path(__file__).resolve().parents[3]
OFFLINE = ["--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-quic"]
REPORTS = ["quickstart", "plugin", "grid", "details"]
GRID = """
name: grid
baseline: {policy: default}
primary: [job_wait_mean]
axes:
  policy: {default: {}, most: MostAllocated, short-first: ShortestJobFirst}
  load: [1.5, 2]
  nodes: [6, 7]
trace:
  generate: {nodes: "${nodes}", pods: 40, load: {cpu: "${load}", memory: "${load}", gpu: "${load}"}}
  replicates: {draws: 2}
  replay: {estimates: run-time}
"""
ALL_DRAWN = """() => [...document.querySelectorAll(".chart")].every(
    (chart) => chart.closest("details:not([open])") || chart.dataset.drawn?.endsWith(` ${chart.clientWidth}`))"""
TOOLTIPS = """(figure) => {
    const rows = [];
    const visit = (item) => {
        if (item.tooltip) rows.push(item.tooltip);
        (item.items || []).forEach(visit);
    };
    visit(figure.querySelector(".chart").chart.view.scenegraph().root);
    return rows;
}"""
UNITLESS = re.compile(r"Seed|.*(pods|[Nn]odes|[Ss]ervices|rank|Load|Minimum|Maximum).*|In the tables|Value|.*CI.*")
"""The rows of tooltips that may hold a count, whose title is its unit."""


def ksched(*words):
    done = CliRunner().invoke(app, list(map(str, words)), catch_exceptions=False)
    assert done.exit_code == 0, done.output


@pytest.fixture(scope="module")
def reports(tmp_path_factory):
    """A smaller quickstart, README's plugin and a grid. Only the plugin's has figure files, which are slow."""
    folder = tmp_path_factory.mktemp("reports")
    smaller = ["--set=trace.generate.nodes=10", "--set=trace.generate.pods=200", "--set=trace.replicates.draws=6"]
    quickstart = ROOT / "experiments/quickstart/experiment.yaml"
    ksched(
        "compare", quickstart, *smaller, "--set=focus=[best-fit]", "-o", folder / "quickstart", "-j1", "--no-figures"
    )

    plugin = re.search(r"# file: ssd.py\n(.*?)```", (ROOT / "README.md").read_text("utf-8"), re.DOTALL)[1]
    (folder / "ssd.py").write_text(plugin)
    tables = ROOT / "experiments/first-plugin"
    options = ["--nodes", tables / "nodes.csv", "--policy", folder / "ssd.py", "--metric", "preferences_met"]
    ksched("compare", tables / "jobs.csv", *options, "-o", folder / "plugin", "-j1", "--figures")

    (folder / "grid.yaml").write_text(GRID)
    ksched("compare", folder / "grid.yaml", "-o", folder / "grid", "-j1", "--no-figures")
    shutil.copytree(folder / "grid", folder / "details")
    ksched("report", folder / "details", "--details", "load=2", "--details", "nodes=6", "--no-figures")
    return {name: folder / name / "report" for name in REPORTS}


@pytest.fixture(scope="module")
def browser():
    with playwright.sync_playwright() as driver:
        chromium = driver.chromium.launch(executable_path=shutil.which("chromium"), args=[*OFFLINE, "--disable-gpu"])
        yield chromium
        chromium.close()


@pytest.fixture
def page(browser):
    """A dark window of a laptop's width. No script may fail in it."""
    context = browser.new_context(viewport={"width": 1280, "height": 800}, color_scheme="dark", offline=True)
    context.set_default_timeout(60_000)
    opened = context.new_page()
    errors = []
    opened.on("pageerror", errors.append)
    opened.on("console", lambda message: message.type == "error" and errors.append(message.text))
    yield opened
    context.close()
    assert errors == []


def visit(page, report, anchor=""):
    page.goto((report / "index.html").as_uri() + anchor)
    page.wait_for_function(ALL_DRAWN)


def open_all(page):
    page.eval_on_selector_all("details", "(folds) => folds.forEach((fold) => { fold.open = true; })")
    page.wait_for_function(ALL_DRAWN)


def overflowing(page):
    """List what is cut off by the window or by its figure. A table scrolls instead."""
    return page.evaluate("""() => [...document.querySelectorAll("main *:not(table, table *, pre *, svg *), text")]
        .filter((part) => {
            const box = part.getBoundingClientRect();
            const limit = (part.ownerSVGElement || document.documentElement).getBoundingClientRect();
            return box.width && (box.left < limit.left - 2 || box.right > limit.right + 2);
        })
        .map((part) => part.outerHTML.slice(0, 200))""")


def check_links(page):
    links = page.eval_on_selector_all("a", "(links) => links.map((link) => link.href)")
    for url, anchor in {urldefrag(link) for link in links if link.startswith("file:")}:
        target = Path(url2pathname(urlparse(url).path))
        assert target.is_file()
        assert not anchor or f'id="{anchor}"' in target.read_text("utf-8"), anchor
    return links


def check_tooltips(figure):
    tooltips = figure.evaluate(TOOLTIPS)
    assert tooltips, figure.get_attribute("id")
    for title, text in {row for tooltip in tooltips for row in tooltip.items()}:
        assert text not in ("", "null", "undefined", "NaN"), title
        assert UNITLESS.fullmatch(title) or not re.fullmatch(r"[-+−]?[\d.,]+", text) or title.startswith("Change"), (
            title
        )


@pytest.mark.parametrize("name", REPORTS)
def test_a_report_can_be_read_in_a_wide_and_in_a_narrow_window(page, reports, name):
    visit(page, reports[name])
    open_all(page)
    check_links(page)
    assert page.locator(".table + .files a:first-child").count() == page.locator("main table").count()
    for figure in page.locator("figure:has(.chart)").all():
        assert figure.locator(".files > *").count() >= 2
        check_tooltips(figure)
    assert overflowing(page) == []
    assert page.eval_on_selector_all(".metrics", "(all) => all.every((t) => t.clientWidth <= t.parentNode.clientWidth)")

    page.set_viewport_size({"width": 390, "height": 800})
    page.wait_for_function(ALL_DRAWN)
    assert overflowing(page) == []
    scales = page.eval_on_selector_all(".chart svg", "(all) => all.map((s) => s.clientWidth / s.width.baseVal.value)")
    assert min(scales) > 0.85, "a chart is laid out again, and not only shrunk"
    assert all(canvas.bounding_box()["width"] > 300 for canvas in page.locator(".gantt canvas").all())


def test_the_method_has_its_anchors_and_fits_a_narrow_window(page, reports):
    page.set_viewport_size({"width": 390, "height": 800})
    page.goto((reports["plugin"] / "statistics.html").as_uri())
    assert any("#" in link for link in check_links(page))
    assert overflowing(page) == []


def test_the_contents_open_the_first_divergence_whose_pod_the_gantt_chart_finds(page, reports):
    visit(page, reports["plugin"])
    page.get_by_role("link", name="First divergence").press("Enter")
    sentence = page.locator("#section-first-divergence > p").first
    playwright.expect(sentence).to_be_in_viewport(timeout=60_000)
    pod, node = re.search(r"pod (\S+) goes to (\S+) under ssd", sentence.inner_text()).groups()
    totals = page.locator("#section-first-divergence table").first.locator("tbody td:last-child").all_inner_texts()
    assert float(totals[0].split()[0]) > float(totals[1].split()[0]), "the plugin prefers its node to the baseline's"

    page.get_by_role("link", name="Gantt chart").press("Enter")
    search = page.locator(".gantt input")
    output = page.locator(".gantt output")
    page.locator(".gantt canvas").first.wait_for()
    search.fill(pod)
    search.press("Enter")
    assert output.inner_text() == f"{pod} of j000 on {node} under ssd: waited 0.00 s, bound at 0.00 s for 8.25 min"
    search.fill("J01")  # j010 to j019
    assert "10 under default, 10 under ssd" in output.inner_text()
    visited = []
    for _ in range(21):
        search.press("Enter")
        visited.append(re.match(r"\S+ of (\S+) on \S+ under (\S+):", output.inner_text()).groups())
    assert set(visited) == {(f"j01{digit}", policy) for digit in range(10) for policy in ("default", "ssd")}
    assert visited[20] == visited[0]
    search.fill("nothing")
    assert output.inner_text().startswith("No pod")


def test_the_gantt_chart_opens_on_the_studied_policy_and_works_by_keyboard(page, reports):
    visit(page, reports["quickstart"], "#section-gantt-chart")
    canvas = page.locator(".gantt canvas").last
    canvas.wait_for()
    assert [menu.input_value() for menu in page.locator(".gantt select").all()] == ["default", "best-fit"]

    described = []
    for key in ("ArrowRight", "ArrowRight", "ArrowLeft", "ArrowDown"):
        canvas.press(key)
        described.append(re.match(r"(\S+) of \S+ on (\S+)", page.locator(".gantt output").inner_text()).groups())
    first, later, back, below = described
    assert back == first and later[0] != first[0] and later[1] == first[1] != below[1]

    starts = []
    for key in ("+", "Shift+ArrowRight"):
        canvas.press(key)
        starts.append(page.eval_on_selector(".gantt", "(figure) => figure.chart.time.from"))
    assert starts[1] > starts[0]


def test_the_wheel_scrolls_past_the_gantt_chart_until_that_is_zoomed(page, reports):
    visit(page, reports["plugin"], "#section-gantt-chart")
    canvas = page.locator(".gantt canvas").first
    is_whole = "document.querySelector('.gantt').chart.time.isWhole()"
    for pixels in (-60, 60):
        canvas.hover()
        before = page.evaluate("scrollY")
        page.mouse.wheel(0, pixels)
        page.wait_for_function(f"() => scrollY === {before + pixels}")
        assert page.evaluate(is_whole)

    before = page.evaluate("scrollY")
    page.keyboard.down("Control")
    page.mouse.wheel(0, -100)
    page.keyboard.up("Control")
    page.wait_for_function(f"() => !{is_whole}")
    page.mouse.wheel(0, 300)
    page.wait_for_function(f"() => {is_whole}")
    assert page.evaluate("scrollY") == before


INKS = """() => [
    ...[...document.querySelectorAll("h1, .legend, td")].map((part) => getComputedStyle(part).color),
    ...[...document.querySelectorAll("#change text")].map((text) => getComputedStyle(text).fill),
].map((colour) => Number(colour.match(/\\d+/g)[1]))"""
"""The green part of the texts' colours, which makes most of their brightness."""


def test_a_dark_page_is_printed_in_dark_ink_without_drawing_again(page, reports):
    visit(page, reports["plugin"])
    assert min(page.evaluate(INKS)) > 128
    # A browser prints at once, and does not wait for scripts.
    page.eval_on_selector("#change .chart", "(chart) => chart.replaceWith(chart.cloneNode(true))")
    page.emulate_media(media="print")
    assert max(page.evaluate(INKS)) < 128


NAMES = ["constructor", "__proto__", "toString", "if"]


def test_names_that_mean_something_in_javascript_stay_text(page, tmp_path):
    """They name policies, users, nodes, jobs, an axis and a metric."""
    jobs = [
        {
            "job": f"{NAMES[i % 4]}{i // 4 or ''}",
            "user": NAMES[i % 3],
            "submit": 5 * i,
            "run": 60 + 7 * i,
            "cpu": 1 + i % 3,
        }
        for i in range(30)
    ]
    nodes = [{"name": name, "cpu": 4, "mem_gb": 8} for name in ("constructor", "if", "b")]
    policies = dict(zip(NAMES, [{}, "MostAllocated", "FirstFit", "sjf"], strict=True))
    wait = metric("constructor", title="__proto__", unit="s")(lambda run: run.jobs["wait_s"].mean())
    keys = {"axes": {"image": [1, 2]}, "edit": {"load": "${image}"}, "seed": [1], "defaults": "fixed"}
    result = evaluate(policies, jobs, nodes=nodes, metrics=[wait], primary=["constructor"], **keys, jobs=1)
    first = result.comparison.workloads[0]
    write_report(result.directory, comparison=result.comparison, figures=False, details=[first], output=tmp_path)

    visit(page, tmp_path)
    open_all(page)
    assert page.locator(".chart:not(:has(svg))").count() == 0
    figures = ("sweep-image", "seeds", "nodes", "shares", "jct_cdf")
    texts = {figure: page.locator(f"figure[id$={figure}] text").all_text_contents() for figure in figures}
    for figure in figures:
        assert set(NAMES) <= set(texts[figure]), figure
    assert [text for text in texts["seeds"] if text in NAMES][:4] == NAMES
    tooltips = page.locator("#sweep-image").evaluate(TOOLTIPS)
    assert {(row["Policy"].strip(), row["Metric"].strip()) for row in tooltips} == {(n, "__proto__") for n in NAMES}
    assert {row["Image"] for row in tooltips} == {"1", "2"}

    page.locator(".gantt input").fill("constructor")
    assert "1 under constructor" in page.locator(".gantt output").inner_text()
    inherited = page.evaluate("Object.getOwnPropertyNames(Object.prototype)")
    assert not set(inherited) & set(with_safe_names(inherited))


def saved(page, control):
    with page.expect_download() as started:
        control.press("Enter")
    return started.value.suggested_filename, Path(started.value.path()).read_bytes()


def first_pixel(png):
    """Return the first pixel of an RGBA image, which no filter changes."""
    start = png.index(b"IDAT")
    (length,) = struct.unpack(">I", png[start - 4 : start])
    return tuple(zlib.decompressobj().decompress(png[start + 4 : start + 4 + length])[1:5])


def test_the_keyboard_saves_images_for_white_paper_from_a_dark_page(page, reports):
    visit(page, reports["quickstart"], "#section-gantt-chart")
    page.locator(".gantt canvas").first.wait_for()
    name, svg = saved(page, page.locator("#change").get_by_role("button", name="Save SVG"))
    assert name == "change.svg" and svg.startswith(b"<svg") and b"typical change in one draw" in svg
    inks = set(re.findall(r'<text[^>]* fill="#(\w\w)', svg.decode()))
    assert inks and all(int(red, 16) < 128 for red in inks)

    for figure, stem in (("#change", "change"), (".gantt", "gantt")):
        name, png = saved(page, page.locator(figure).get_by_role("button", name="Save PNG"))
        assert (name, png[1:4], first_pixel(png)) == (f"{stem}.png", b"PNG", (255, 255, 255, 255))


def test_each_kind_of_file_is_downloaded_and_the_page_stays(page, reports):
    report = reports["plugin"]
    visit(page, report)
    for path in ("tables/per_run.csv", "tables/main.tex", "figures/change.svg", "figures/change.pdf"):
        link = page.locator(f'a[href="{path}"]')
        assert saved(page, link) == (Path(path).name, (report / path).read_bytes())
        assert page.url.endswith("index.html")


TABLES = """(tables) => tables.map((table) => ({
    rows: [...table.tBodies[0].rows].map((row) => [...row.cells].flatMap(
        (cell) => [...cell.childNodes].some((part) => part.tagName === "SMALL")
            ? [cell.textContent.slice(0, -cell.lastChild.textContent.length), cell.lastChild.textContent]
            : [cell.textContent])),
    hints: [...table.tBodies[0].rows].map(
        (row) => [...row.querySelectorAll("td[title*=' p: ']")].map((cell) => cell.title)),
    links: [...table.parentNode.nextElementSibling.querySelectorAll("a")].map((link) => link.getAttribute("href")),
}))"""


def squeezed(text):
    return re.sub(r"[\s`]", "", text)


def without_layout(latex):
    """Drop the braces, spaces and line breaks that wrap a cell."""
    return re.sub(r"\\(begin|end)\{tabular\}(\[.\]\{@\{\}.@\{\}\})?|\\\\|[{}~\s]", "", latex)


@pytest.mark.parametrize("name", REPORTS)
def test_the_links_of_each_table_hold_that_table(page, reports, name):
    visit(page, reports[name])
    tables = page.eval_on_selector_all("main table", TABLES)
    links = [link for table in tables for link in table["links"]]
    assert len(set(links)) == 2 * len(tables)
    assert any(tables[0]["hints"]) == (name in ("quickstart", "plugin")), "the grid has too few draws for a test"
    for table in tables:
        as_csv, as_latex = ((reports[name] / link).read_text("utf-8-sig") for link in table["links"])
        _, *rows = csv.reader(io.StringIO(as_csv))
        latex = without_layout(as_latex)
        for shown, hints, row in zip(table["rows"], table["hints"], rows, strict=True):
            title, *stored = (field.removeprefix("'") for field in row)
            assert squeezed(shown[0]) == squeezed(title), table["links"]
            for text in set(shown) - {"as above"}:
                assert without_layout(escape(text)) in latex.replace(r"\textasciigrave", ""), table["links"]
            numbers = [float(field) for field in stored if re.fullmatch(r"-?[\d.]+(e-?\d+)?", field)]
            for p in re.findall(r" p: ([\d.]+)", "; ".join(hints)):
                assert p in [f"{number:.3f}" for number in numbers], table["links"]
    link = page.locator(f'a[href="{links[1]}"]')
    assert saved(page, link)[1] == (reports[name] / links[1]).read_bytes()


def test_p_values_are_shown_without_a_mouse(page, reports):
    visit(page, reports["quickstart"], "#section-tests")
    assert page.locator("#section-tests").get_by_role("columnheader", name="Holm-adjusted p").is_visible()
    assert "Mean job wait: best-fit" in page.locator("#section-tests tbody th").all_inner_texts()


MARKERS = """(svg) => {
    const middle = (part) => { const box = part.getBoundingClientRect(); return box.top + box.height / 2; };
    const labels = [...svg.querySelectorAll(".role-axis-label text")].filter((one) => /^pol/.test(one.textContent));
    return [...svg.querySelectorAll(".mark-symbol.role-mark path")].map((marker) => {
        const gaps = labels.map((label) => Math.abs(middle(label) - middle(marker)));
        return [labels[gaps.indexOf(Math.min(...gaps))].textContent, Math.min(...gaps)];
    });
}"""


@pytest.mark.parametrize("inches", [3.33, 7])
def test_exported_markers_lie_on_their_rows_whatever_the_titles(page, inches):
    policies = [f"policy{number}" for number in range(5)]
    titles = ["a", "a title that takes several lines in a narrow panel"] + [f"b{n}" + " word" * n for n in range(7)]
    waits = {policy: {"job_wait_mean": [10.0 + row, 20.0 + row]} for row, policy in enumerate(policies)}
    (figure,) = over_workloads(invented(dict.fromkeys(titles, waits)))
    page.set_content(figure.svg(inches))
    nearest = page.eval_on_selector("svg", MARKERS)
    assert [label for label, _ in nearest] == policies[1:] * len(titles)
    assert max(gap for _, gap in nearest) < 2


def paper_size(svg):
    """Return the width and the height in points, and the size of the smallest text."""
    width, height, units = map(
        float, re.search(r'width="([\d.]+)pt" height="([\d.]+)pt" viewBox="0 0 ([\d.]+)', svg).groups()
    )
    return width, height, min(map(float, re.findall(r'font-size="([\d.]+)px"', svg))) * width / units


@pytest.mark.parametrize(("name", "figures"), [("quickstart", ["change", "seeds", "nodes"]), ("grid", ["matrix"])])
def test_without_figure_files_the_page_saves_the_figure_for_a_paper(page, reports, name, figures):
    visit(page, reports[name])
    open_all(page)
    assert page.get_by_text("writes the figures as PDF").is_visible()
    comparison = compare_for_report(open_results(reports[name].parent))
    for figure in figures:
        svg = saved(page, page.locator(f"#{figure}").get_by_role("button", name="Save SVG"))[1].decode()
        of_file = plot(comparison, figure).svg(3.33)
        width, height, font_size = paper_size(svg)
        assert width == pytest.approx(72 * 3.33, abs=0.01) and font_size >= 7
        assert height == pytest.approx(paper_size(of_file)[1], rel=0.05)
        assert re.findall(r">([A-Za-z][^<]*)<", svg) == re.findall(r">([A-Za-z][^<]*)<", of_file)


IS_IN_VIEW = """(cell) => {
    const box = cell.getBoundingClientRect();
    return [box.left + 4, box.right - 4].every((x) => cell.contains(document.elementFromPoint(x, box.top + 4)));
}"""


@pytest.mark.parametrize("width", [320, 375])
@pytest.mark.parametrize(("name", "policy"), [("quickstart", "best-fit"), ("plugin", "ssd")])
def test_a_narrow_table_shows_its_row_names_and_the_policy_under_study(page, reports, name, policy, width):
    page.set_viewport_size({"width": width, "height": 1600})
    visit(page, reports[name])
    table = page.locator(".summary .table")
    column = table.locator("thead th").all_inner_texts().index(policy)
    cells = table.locator("tbody tr").first.locator("th, td")
    assert all(cells.nth(position).evaluate(IS_IN_VIEW) for position in (0, 1, column))
    table.evaluate("(table) => { table.scrollLeft = table.scrollWidth; }")
    assert cells.first.evaluate(IS_IN_VIEW) and cells.last.evaluate(IS_IN_VIEW)


def test_no_heading_covers_that_of_the_row_names(page, reports):
    page.set_viewport_size({"width": 375, "height": 1600})
    visit(page, reports["plugin"])
    table = page.locator(".summary .table")
    # Wide columns after the policy under study let its heading scroll as far as the row names.
    table.locator("thead th").last.evaluate("(heading) => { heading.style.minWidth = '600px'; }")
    studied = table.locator("thead th[data-studied]")
    corner = table.locator("thead th").first
    studied.evaluate("(heading) => heading.scrollIntoView({block: 'nearest', inline: 'start'})")
    assert studied.bounding_box()["x"] == pytest.approx(corner.bounding_box()["x"], abs=2)
    assert corner.evaluate(IS_IN_VIEW)


def test_the_numbers_of_a_heat_map_do_not_overlap_in_a_narrow_window(page, reports):
    page.set_viewport_size({"width": 260, "height": 800})
    visit(page, reports["grid"], "#matrix")
    page.locator("#matrix svg").wait_for()
    texts = page.locator("#matrix .mark-text.role-mark text").all()
    cell = page.locator("#matrix .mark-rect.role-mark path").first
    assert max(text.bounding_box()["width"] for text in texts) < cell.bounding_box()["width"]


@pytest.mark.parametrize(
    ("name", "policy", "unit"), [("quickstart", "best-fit", "%"), ("plugin", "ssd", "\N{NO-BREAK SPACE}pp")]
)
def test_the_marker_of_a_change_shows_the_cell_of_the_table(page, reports, name, policy, unit):
    visit(page, reports[name])
    column = page.locator(".summary thead th").all_inner_texts().index(policy)
    cell = page.locator(f".summary tbody tr > :nth-child({column + 1}) small").first.inner_text().removesuffix("*")
    assert cell.endswith(unit)
    page.locator(f'#change .mark-symbol path[aria-label*="Policy: {policy}"]').hover()
    tooltip = page.locator("#vg-tooltip-element").inner_text()
    assert re.search(r"Change from default:?\s+(.*)", tooltip)[1].split() == cell.split()
