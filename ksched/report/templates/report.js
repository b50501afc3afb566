// Draw the charts at the width of the window, save them as images, and open the parts that links lead to.
const darkScheme = matchMedia("(prefers-color-scheme: dark)");

// Let each button of a figure download the image whose URL `render` returns for the button's format.
function offerImages(figure, name, render) {
  figure.querySelectorAll("[data-save]").forEach((button) => {
    button.onclick = async () => {
      const link = document.createElement("a");
      link.href = await render(button.dataset.save);
      link.download = `${name.split("/").pop()}.${button.dataset.save}`;
      link.click();
    };
  });
}

(function () {
  "use strict";
  const specs = JSON.parse(document.getElementById("chart-specs").textContent);
  const themes = JSON.parse(document.getElementById("chart-themes").textContent);
  const CHARACTER = 6.5, LEGEND_SYMBOL = 42, MIN_PANEL = 280, MIN_PLOT = 80, SAVED_WIDTH = 1000;

  // Lay out a chart for a width: its panels go below each other, each `excess` pixels narrower, and its texts wrap.
  function fitted(spec, width, excess) {
    const panels = (spec.concat || spec.facet?.sort || [spec]).length;
    const columns = Math.max(1, Math.min(panels, spec.columns || 1, Math.floor(width / MIN_PANEL)));
    function fit(part) {
      if (part.width) part.width = Math.max(MIN_PLOT, Math.min(part.width, width / columns) - excess / columns);
      for (const { legend, scale } of Object.values(part.encoding || {})) {
        if (!legend?.columns) continue;
        const entry = LEGEND_SYMBOL + CHARACTER * Math.max(...scale.domain.map((name) => name.length));
        legend.columns = Math.max(1, Math.min(legend.columns, Math.floor((0.8 * width) / entry)));
      }
      [part.spec, ...(part.layer || []), ...(part.concat || [])].filter(Boolean).forEach(fit);
    }
    const copy = structuredClone(spec);
    fit(copy);
    if (copy.columns) copy.columns = columns;
    if (Array.isArray(copy.title?.text)) {
      const line = new RegExp(`\\S.{0,${Math.floor(width / CHARACTER)}}(?=\\s|$)`, "g");
      copy.title.text = copy.title.text.join(" ").match(line);
    }
    return copy;
  }

  function embed(place, spec, theme, width) {
    const config = { ...theme, axis: { ...theme.axis, labelLimit: Math.min(theme.axis.labelLimit, 0.4 * width) } };
    // The specifications have no $schema. Without a mode some are read as Vega, which silently draws nothing.
    const tooltip = { theme: darkScheme.matches ? "dark" : "light" };
    return vegaEmbed(place, spec, { mode: "vega-lite", renderer: "svg", actions: false, config, tooltip });
  }

  async function draw(place) {
    const width = place.clientWidth, theme = darkScheme.matches ? "dark" : "light";
    // Only what can be seen is drawn: a report with many workloads opens at once.
    if (!width || place.closest("details:not([open])") || place.dataset.drawn === `${theme} ${width}`) return;
    const spec = specs[place.closest("figure").id];
    try {
      let excess = 0;
      for (let attempt = 0; attempt < 2; attempt++) {  // the size of the labels is known only after drawing
        place.chart?.finalize();
        place.chart = await embed(place, fitted(spec, width, excess), themes[theme], width);
        excess = place.querySelector("svg").width.baseVal.value - width;
        if (excess <= 0) break;
      }
    } catch (error) {
      place.textContent = "This chart cannot be drawn: " + error.message;
      console.error(error);
    }
    place.dataset.drawn = `${theme} ${width}`;
  }

  const places = [...document.querySelectorAll(".chart")];
  let drawing = Promise.resolve();
  function drawVisible() {
    for (const place of places) drawing = drawing.then(() => draw(place));
    return drawing;
  }

  // An image is for paper, whatever the colours and the width of the window.
  async function image(spec, format) {
    const theme = { ...themes.light, background: "white" };
    const chart = await embed(document.createElement("div"), fitted(spec, SAVED_WIDTH, 0), theme, SAVED_WIDTH);
    const url = await chart.view.toImageURL(format, format === "png" ? 3 : 1);
    chart.finalize();
    return url;
  }

  async function reveal(hash) {
    const target = document.getElementById(decodeURIComponent(hash.slice(1)));
    for (let fold = target?.closest("details"); fold; fold = fold.parentElement.closest("details")) fold.open = true;
    await drawVisible();  // the charts above the target move it
    target?.scrollIntoView();
  }

  for (const place of places) {
    const figure = place.closest("figure");
    offerImages(figure, figure.id, (format) => image(specs[figure.id], format));
  }
  document.querySelectorAll("details").forEach((fold) => fold.addEventListener("toggle", drawVisible));
  document.querySelectorAll("nav a").forEach((link) => link.addEventListener("click", () => reveal(link.hash)));
  addEventListener("hashchange", () => reveal(location.hash));
  darkScheme.addEventListener("change", drawVisible);
  new ResizeObserver(drawVisible).observe(document.querySelector("header"));
  reveal(location.hash);
})();
