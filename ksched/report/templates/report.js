// Draw the charts at the width of the window, offer downloads, and open the parts that links lead to.
function download(url, name) {
  const link = document.createElement("a");
  link.href = url;
  link.download = name.split("/").pop();
  link.click();
}

// Let each button of a figure download the image whose URL `render` returns for the button's format.
function offerImages(figure, name, render) {
  figure.querySelectorAll("[data-save]").forEach((button) => {
    button.onclick = async () => download(await render(button.dataset.save), `${name}.${button.dataset.save}`);
  });
}

// Return the compressed bytes of a text in base64 as a Response.
function inflated(text) {
  const binary = atob(text), bytes = new Uint8Array(binary.length);
  for (let i = 0; i < bytes.length; i++) bytes[i] = binary.charCodeAt(i);
  return new Response(new Response(bytes).body.pipeThrough(new DecompressionStream("deflate")));
}

(function () {
  "use strict";
  const specs = JSON.parse(document.getElementById("chart-specs").textContent);
  const { theme, printSpecs, files } = JSON.parse(document.getElementById("page-data").textContent);
  const CHARACTER = 6.5, LEGEND_SYMBOL = 42, MIN_PANEL = 280, MIN_PLOT = 80, PNG_PIXELS_PER_POINT = 300 / 72;

  // Lay out a chart for a width: its panels go below each other, each `excess` pixels narrower, and its texts wrap.
  function fitted(spec, width, excess) {
    const panels = (spec.concat || spec.facet?.sort || [spec]).length;
    const columns = Math.max(1, Math.min(panels, spec.columns || 1, Math.floor(width / MIN_PANEL)));
    const least = Math.max(MIN_PLOT, CHARACTER * (spec.usermeta?.characters ?? 0));
    function fit(part) {
      if (part.width) part.width = Math.max(least, Math.min(part.width, width / columns) - excess / columns);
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

  function embed(place, spec, config) {
    // The specifications have no $schema. Without a mode some are read as Vega, which silently draws nothing.
    return vegaEmbed(place, spec, { mode: "vega-lite", renderer: "svg", actions: false, config });
  }

  async function draw(place) {
    const width = place.clientWidth, layout = `width ${width}`;
    // Only what can be seen is drawn: a report with many workloads opens at once.
    if (!width || place.closest("details:not([open])") || place.dataset.drawn === layout) return;
    const spec = specs[place.closest("figure").id];
    const axis = { ...theme.axis, labelLimit: Math.min(theme.axis.labelLimit, 0.4 * width) };
    try {
      let excess = 0;
      for (let attempt = 0; attempt < 2; attempt++) {  // the size of the labels is known only after drawing
        place.chart?.finalize();
        place.chart = await embed(place, fitted(spec, width, excess), { ...theme, axis });
        excess = place.querySelector("svg").width.baseVal.value - width;
        if (excess <= 0) break;
      }
    } catch (error) {
      place.textContent = "This chart cannot be drawn: " + error.message;
      console.error(error);
    }
    place.dataset.drawn = layout;
  }

  const places = [...document.querySelectorAll(".chart")];
  let drawing = Promise.resolve();
  function drawVisible() {
    for (const place of places) drawing = drawing.then(() => draw(place));
    return drawing;
  }

  // Give a chart its size in points, as `sized` in charts/printing.py does.
  function paperSize(svg, limits) {
    const width = Math.max(svg.width.baseVal.value, limits.width), height = svg.height.baseVal.value;
    const scale = Math.min(Math.max(limits.width / width, limits.min_scale), limits.height / height);
    svg.setAttribute("width", `${(width * scale).toFixed(2)}pt`);
    svg.setAttribute("height", `${(height * scale).toFixed(2)}pt`);
    svg.setAttribute("viewBox", `0 0 ${width} ${height}`);
    svg.querySelector("rect").setAttribute("width", width);  // the background
    return new XMLSerializer().serializeToString(svg);
  }

  // An image has the layout of the figure's files, whatever the colours and the width of the window.
  async function image(id, format) {
    const spec = structuredClone({ data: specs[id].data, ...printSpecs[id] });
    const { view, finalize } = await embed(document.createElement("div"), spec, {});
    try {
      if (format === "png") return await view.toImageURL(format, PNG_PIXELS_PER_POINT);
      const svg = new DOMParser().parseFromString(await view.toSVG(), "image/svg+xml").documentElement;
      return URL.createObjectURL(new Blob([paperSize(svg, spec.usermeta)], { type: "image/svg+xml" }));
    } finally {
      finalize();
    }
  }

  async function reveal(hash) {
    const target = document.getElementById(decodeURIComponent(hash.slice(1)));
    for (let fold = target?.closest("details"); fold; fold = fold.parentElement.closest("details")) fold.open = true;
    await drawVisible();  // the charts above the target move it
    target?.scrollIntoView();
  }

  for (const place of places) {
    const figure = place.closest("figure");
    offerImages(figure, figure.id, (format) => image(figure.id, format));
  }
  document.querySelectorAll("a[download]").forEach((link) => {
    const path = decodeURIComponent(link.getAttribute("href"));
    if (!Object.hasOwn(files, path)) return;
    link.onclick = async (event) => {
      event.preventDefault();
      download(URL.createObjectURL(await inflated(files[path]).blob()), path);
    };
  });
  document.querySelectorAll("details").forEach((fold) => fold.addEventListener("toggle", drawVisible));
  document.querySelectorAll("nav a").forEach((link) => link.addEventListener("click", () => reveal(link.hash)));
  addEventListener("hashchange", () => reveal(location.hash));
  new ResizeObserver(drawVisible).observe(document.querySelector("header"));
  reveal(location.hash);
})();
