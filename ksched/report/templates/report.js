(function () {
  "use strict";
  const specs = JSON.parse(document.getElementById("chart-specs").textContent);
  const themes = JSON.parse(document.getElementById("chart-themes").textContent);
  const dark = window.matchMedia("(prefers-color-scheme: dark)");
  const actions = { export: true, source: false, compiled: false, editor: false };

  // A chart is laid out for a wide page. On a narrow one it shrinks, and its panels go below each other.
  function fitted(spec, available) {
    const width = Math.max(160, available - 120);
    if (width >= 780) return spec;
    if (spec.width) return { ...spec, width: Math.min(spec.width, width) };
    if (!spec.spec || !spec.spec.width) return spec.concat ? { ...spec, columns: 1 } : spec;
    const columns = Math.max(1, Math.min(spec.columns || 1, Math.floor(width / 220)));
    return { ...spec, columns, spec: { ...spec.spec, width: Math.min(spec.spec.width, Math.floor(width / columns)) } };
  }

  function draw(place) {
    const theme = dark.matches ? "dark" : "light";
    if (place.dataset.drawn === theme || !specs[place.id]) return;
    place.dataset.drawn = theme;
    // The specifications have no $schema. Without a mode some are read as Vega, which silently draws nothing.
    const options = { mode: "vega-lite", renderer: "svg", actions, config: themes[theme], downloadFileName: place.id };
    vegaEmbed(place, fitted(specs[place.id], place.clientWidth), options).catch(function (error) {
      place.textContent = "This chart cannot be drawn: " + error.message;
      console.error(error);
    });
  }

  // Only what can be seen is drawn: a report with many workloads opens at once.
  function drawVisible() {
    document.querySelectorAll(".chart").forEach(function (place) {
      if (place.offsetParent !== null) draw(place);
    });
  }

  document.querySelectorAll("details").forEach(function (part) { part.addEventListener("toggle", drawVisible); });
  dark.addEventListener("change", drawVisible);
  window.addEventListener("beforeprint", drawVisible);
  drawVisible();
})();
