// The Gantt chart: two panels that share one view. views/node_use.py describes the data.
(function () {
  "use strict";
  const LEFT = 92, BOTTOM = 22;
  const UNITS = [[864e5, "d"], [36e5, "h"], [6e4, "min"], [1e3, "s"], [1, "ms"]];
  const pixel = (rgb, alpha = 255) => new Uint32Array(Uint8Array.of(rgb >> 16, rgb >> 8, rgb, alpha).buffer)[0];
  const COLOURS = [0x5b8ff0, 0xf0a860, 0x5cc4a0, 0xe07fb8, 0xb399ea, 0xe0c766, 0x6fcbd8, 0xadbd5c, 0xc99a76].map((c) => pixel(c));
  const DIMMED = pixel(0x868c98, 60), SELECTED = pixel(0x2f8fff), INSPECTED = pixel(0xff5a00), INTERRUPTED = pixel(0xd01010);
  const INK = "#787f8c";  // for a light page, a dark one and paper: a canvas is printed as it was drawn
  const ARROWS = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] };
  const ZOOMS = { "+": 0.5, "=": 0.5, "-": 2 };
  const clamp = (value, low, high) => Math.min(Math.max(value, low), high);
  const unitOf = (ms) => UNITS.find(([size]) => ms >= 2 * size) || UNITS[UNITS.length - 1];

  // As `scale` of page/numbers.py formats a time.
  function duration(ms) {
    const [size, name] = ms === 0 || (ms >= 1e3 && ms < 2e3) ? [1e3, "s"] : unitOf(ms);
    const value = ms / size, digits = value >= 1000 ? 0 : value >= 10 ? 1 : 2;
    return `${value.toFixed(digits)} ${name}`;
  }

  // Give each pod the first free lane of its node. Return the end of the last pod.
  function assignLanes(run, nodes) {
    const laneEnds = nodes.map(() => []);
    let time = 0, end = 1;
    run.start = run.gap.map((gap) => (time += gap));
    run.byNode = nodes.map(() => []);
    run.lane = run.node.map((node, i) => {
      const ends = laneEnds[node], free = ends.findIndex((t) => t <= run.start[i]);
      const lane = free < 0 ? ends.length : free;
      ends[lane] = run.start[i] + run.duration[i];
      end = Math.max(end, ends[lane]);
      run.byNode[node].push(i);
      return lane;
    });
    run.lanes = laneEnds.map((ends) => ends.length);
    return end;
  }

  // The visible part of an axis from 0 to `total`.
  class Range {
    constructor(total) { this.total = total; this.reset(); }
    reset() { this.from = 0; this.size = this.total; }
    isWhole() { return this.size === this.total; }
    at(share) { return this.from + share * this.size; }
    share(value) { return (value - this.from) / this.size; }
    pan(share) { this.from = clamp(this.at(share), 0, this.total - this.size); }
    include(value) { if (value < this.from || value > this.at(1)) this.pan(this.share(value) - 0.5); }
    zoom(factor, share) {
      this.from = this.at(share);
      this.size = clamp(this.size * factor, 1, this.total);
      this.pan(-share);
    }
  }

  class Gantt {
    constructor(figure, data) {
      this.data = data;
      this.time = new Range(Math.max(...data.runs.map((run) => assignLanes(run, data.nodes))));
      this.rows = new Range(data.nodes.length);
      this.search = figure.querySelector("input");
      this.output = figure.querySelector("output");
      this.panels = data.runs.slice(0, 2).map((_, i) => this.addPanel(figure.querySelector(".panels"), i));
      figure.querySelectorAll("[data-zoom]").forEach((button) => {
        button.onclick = () => this.zoom(...button.dataset.zoom.split(",").map(Number), [0.5, 0.5]);
      });
      figure.querySelector(".reset").onclick = () => { this.time.reset(); this.rows.reset(); this.select(""); };
      this.search.oninput = () => this.select(this.search.value);
      this.search.onkeydown = (e) => { if (e.key === "Enter") this.nextMatch(); };
      offerImages(figure, "gantt", () => this.image());
      new ResizeObserver(() => this.redraw()).observe(figure);
      this.select("");
    }

    addPanel(parent, position) {
      const [box, menu, canvas] = ["div", "select", "canvas"].map((tag) => document.createElement(tag));
      const panel = { canvas, run: this.data.runs[position] };
      this.data.runs.forEach((run) => menu.add(new Option(run.policy)));
      menu.selectedIndex = position;
      menu.ariaLabel = "Policy";
      menu.onchange = () => { panel.run = this.data.runs[menu.selectedIndex]; this.select(this.search.value); };
      canvas.tabIndex = 0;
      canvas.ariaLabel = "Pods on their nodes";
      canvas.onkeydown = (e) => { if (!e.ctrlKey && !e.metaKey && !e.altKey && this.press(panel, e)) e.preventDefault(); };
      box.append(menu, canvas);
      parent.append(box);
      const point = (e) => [(e.offsetX - LEFT) / (canvas.clientWidth - LEFT), e.offsetY / (canvas.clientHeight - BOTTOM)];
      let last = null, dragged = 0;
      canvas.addEventListener("wheel", (e) => {
        const hasModifier = e.ctrlKey || e.metaKey || e.shiftKey || e.altKey;  // a pinch on a touchpad sets ctrlKey
        if (!hasModifier && this.time.isWhole() && this.rows.isWhole()) return;  // the reader scrolls past the chart
        e.preventDefault();
        const factor = Math.exp(clamp((e.deltaY || e.deltaX) * (e.deltaMode ? 30 : 1), -300, 300) / 400);
        this.zoom(e.altKey ? 1 : factor, e.shiftKey ? 1 : factor, point(e));
      }, { passive: false });
      canvas.onpointerdown = (e) => { last = point(e); dragged = 0; canvas.setPointerCapture(e.pointerId); };
      canvas.onpointerup = canvas.onpointercancel = () => { last = null; };
      canvas.onpointermove = (e) => {
        const now = point(e);
        if (!last) return this.describe(panel.run, this.podAt(panel, now));
        this.time.pan(last[0] - now[0]);
        this.rows.pan(last[1] - now[1]);
        dragged += Math.hypot(last[0] - now[0], last[1] - now[1]);
        last = now;
        this.redraw();
      };
      canvas.onclick = (e) => {
        if (dragged < 0.01) this.select(this.data.jobs[panel.run.job[this.podAt(panel, point(e))]] || "");
      };
      return panel;
    }

    zoom(time, rows, [x, y]) { this.time.zoom(time, x); this.rows.zoom(rows, y); this.redraw(); }

    // Highlight the job or pod of that name, or else all whose names contain the text.
    select(text) {
      this.search.value = text;
      const wanted = text.trim().toLowerCase(), jobs = this.data.jobs.map((name) => name.toLowerCase());
      const matching = (test) => this.panels.map(({ run }) =>
        new Set([...run.pod.keys()].filter((i) => test(jobs[run.job[i]]) || test(run.pod[i].toLowerCase()))));
      let matches = wanted ? matching((name) => name === wanted) : [];
      if (wanted && !matches.some((pods) => pods.size)) matches = matching((name) => name.includes(wanted));
      this.panels.forEach((panel, position) => { panel.matches = matches[position]; panel.cursor = undefined; });
      const counts = this.panels.map(({ run, matches }) => `${matches?.size} under ${run.policy}`);
      this.status = "";
      if (wanted) this.status = "No pod that held a node matches.";
      if (matches.some((pods) => pods.size)) this.status = `Matching pods: ${counts.join(", ")}. Enter steps through them.`;
      this.describe();
      this.redraw();
    }

    // Step through the matches of the policy under study, and then through those of the other panel.
    nextMatch() {
      const stops = [...this.panels].reverse().flatMap((panel) => [...(panel.matches ?? [])].map((pod) => [panel, pod]));
      if (!stops.length) return;
      const current = stops.findIndex(([panel, pod]) => panel.cursor === pod);
      this.panels.forEach((panel) => { panel.cursor = undefined; });
      this.inspect(...stops[(current + 1) % stops.length]);
    }

    // Return whether the key has a meaning here.
    press(panel, { key, shiftKey }) {
      const { run, cursor } = panel;
      if (key in ZOOMS) {
        const centre = cursor === undefined ? [0.5, 0.5] : [this.time.share(run.start[cursor]), this.rows.share(run.node[cursor] + 0.5)];
        this.zoom(ZOOMS[key], ZOOMS[key], centre.map((share) => clamp(share, 0, 1)));
      } else if (key in ARROWS && shiftKey) {
        this.time.pan(ARROWS[key][0] / 5);
        this.rows.pan(ARROWS[key][1] / 5);
        this.redraw();
      } else if (key in ARROWS && run.pod.length) {
        this.inspect(panel, cursor === undefined ? 0 : this.neighbour(run, cursor, ...ARROWS[key]));
      } else if (key === "Enter" && cursor !== undefined) {
        this.select(this.data.jobs[run.job[cursor]]);
        panel.cursor = cursor;
      } else {
        return false;
      }
      return true;
    }

    // The next pod of the same node, or the one that starts closest on the next node that has any.
    neighbour(run, i, later, lower) {
      const pods = run.byNode[run.node[i]];
      if (later) return pods[pods.indexOf(i) + later] ?? i;
      let node = run.node[i] + lower;
      while (run.byNode[node]?.length === 0) node += lower;
      const distance = (other) => Math.abs(run.start[other] - run.start[i]);
      return run.byNode[node]?.reduce((best, other) => (distance(other) < distance(best) ? other : best)) ?? i;
    }

    inspect(panel, i) {
      panel.cursor = i;
      this.time.include(panel.run.start[i]);
      this.rows.include(panel.run.node[i] + 0.5);
      this.describe(panel.run, i);
      this.redraw();
    }

    // A lane has the same height in both panels. A tenth of a row separates the nodes.
    laneHeight(node) { return 0.9 / Math.max(1, ...this.panels.map(({ run }) => run.lanes[node])); }

    podAt({ run, canvas }, [x, y]) {
      if (x < 0 || y > 1) return undefined;
      const row = this.rows.at(y), node = Math.floor(row), time = this.time.at(x);
      const lane = Math.floor((row - node) / this.laneHeight(node)), slack = this.time.size / canvas.clientWidth;
      return (run.byNode[node] || []).find((i) =>
        run.lane[i] === lane && run.start[i] - slack <= time && time <= run.start[i] + run.duration[i] + slack);
    }

    describe(run, i) {
      this.output.textContent = i === undefined ? this.status :
        `${run.pod[i]} of ${this.data.jobs[run.job[i]]} on ${this.data.nodes[run.node[i]]} under ${run.policy}: ` +
        `waited ${duration(run.wait[i])}, bound at ` +
        `${duration(run.start[i])} for ${duration(run.duration[i])}${run.interrupted[i] ? ", interrupted" : ""}`;
    }

    redraw() {
      cancelAnimationFrame(this.frame);
      this.frame = requestAnimationFrame(() => this.panels.forEach((panel) => {
        const { canvas } = panel;
        this.draw(panel, canvas, [canvas.clientWidth, canvas.clientHeight], devicePixelRatio, INK);
      }));
    }

    // Draw the current view side by side on white, and return its URL.
    image() {
      const [width, height, title, ratio] = [520, 480, 22, 3];
      const [sheet, part] = [0, 1].map(() => document.createElement("canvas"));
      sheet.width = this.panels.length * width * ratio;
      sheet.height = (title + height) * ratio;
      const context = sheet.getContext("2d");
      context.scale(ratio, ratio);
      context.fillStyle = "white";
      context.fillRect(0, 0, sheet.width, sheet.height);
      context.fillStyle = "black";
      context.font = "bold 12px system-ui, sans-serif";
      this.panels.forEach((panel, position) => {
        this.draw({ ...panel, cursor: undefined }, part, [width - 10, height], ratio, "black");
        context.drawImage(part, position * width, title, width - 10, height);
        context.fillText(panel.run.policy, position * width + LEFT, title - 7);
      });
      return sheet.toDataURL();
    }

    draw(panel, canvas, [wholeWidth, wholeHeight], ratio, ink) {
      const width = wholeWidth - LEFT, height = wholeHeight - BOTTOM;
      if (width < 10) return;
      canvas.width = wholeWidth * ratio;
      canvas.height = wholeHeight * ratio;
      const context = canvas.getContext("2d"), image = context.createImageData(width * ratio, height * ratio);
      const labels = this.paintBars(panel, image, ratio);
      context.putImageData(image, LEFT * ratio, 0);
      context.scale(ratio, ratio);
      context.font = "11px system-ui, sans-serif";
      context.textBaseline = "middle";
      for (const [text, x, y, space, isDimmed] of labels) {
        context.fillStyle = isDimmed ? ink : "black";  // the page shows through a dimmed bar
        if (context.measureText(text).width < space - 6) context.fillText(text, LEFT + x + 3, y);
      }
      context.fillStyle = ink;
      this.drawAxes(context, width, height);
    }

    // Write pixels directly, because a canvas call per bar is too slow for 100,000 bars. Return the bars' labels.
    paintBars({ run, matches, cursor }, { data, width, height }, ratio) {
      const pixels = new Uint32Array(data.buffer), labels = [], highlighted = [];
      let inspected;
      function fill(colour, x0, x1, y0, y1) {
        const left = clamp(x0, 0, width), right = clamp(x1, 0, width);
        for (let y = Math.max(y0, 0); y < Math.min(y1, height); y++) pixels.fill(colour, y * width + left, y * width + right);
      }
      // A bar covers at least one pixel, and a large one leaves a gap.
      const edge = (from, to) => Math.max(from + 1, Math.floor(to) - (to - from > 4 ? 1 : 0));
      for (let node = Math.floor(this.rows.from); node < Math.min(this.rows.at(1), this.rows.total); node++) {
        const lane = this.laneHeight(node);
        for (const i of run.byNode[node]) {
          const x0 = Math.floor(width * this.time.share(run.start[i]));
          if (x0 >= width) break;
          const x1 = edge(x0, width * this.time.share(run.start[i] + run.duration[i]));
          if (x1 <= 0) continue;
          const top = node + run.lane[i] * lane, y0 = Math.floor(height * this.rows.share(top));
          const y1 = edge(y0, height * this.rows.share(top + lane)), job = run.job[i];
          fill(matches?.size ? DIMMED : COLOURS[job % COLOURS.length], x0, x1, y0, y1);
          if (run.interrupted[i]) fill(INTERRUPTED, Math.max(x0, x1 - 3), x1, y0, y1);
          if (matches?.has(i)) highlighted.push([x0 - 1, x1 + 1, y0 - 1, y1 + 1]);
          if (i === cursor) inspected = [x0 - 2, x1 + 2, y0 - 2, y1 + 2];
          const isDimmed = matches?.size > 0 && !matches.has(i) && i !== cursor;
          const left = Math.max(x0, 0), space = (Math.min(x1, width) - left) / ratio;
          if (y1 - y0 >= 10 * ratio && y1 <= height && space > 20) {
            labels.push([this.data.jobs[job], left / ratio, (y0 + y1) / 2 / ratio, space, isDimmed]);
          }
        }
      }
      highlighted.forEach((box) => fill(SELECTED, ...box));
      if (inspected) fill(INSPECTED, ...inspected);
      return labels;
    }

    drawAxes(context, width, height) {
      context.textAlign = "right";
      const every = Math.ceil((15 * this.rows.size) / height);
      this.data.nodes.forEach((name, node) => {
        const y = height * this.rows.share(node + 0.45);
        if (node % every || y < 5 || y > height) return;
        context.fillText(name.length > 15 ? "…" + name.slice(-14) : name, LEFT - 5, y, LEFT - 6);
      });
      context.textAlign = "center";
      context.fillRect(LEFT, height, width, 0.5);
      const [size, unit] = unitOf(this.time.at(1)), least = (this.time.size / size) * (70 / width);
      const step = [1, 2, 5, 10].map((m) => m * 10 ** Math.floor(Math.log10(least))).find((s) => s >= least);
      for (let k = Math.ceil(this.time.from / size / step); k * step * size <= this.time.at(0.96); k++) {
        const x = LEFT + width * this.time.share(k * step * size);
        context.fillRect(x, height, 1, 4);
        context.fillText(`${+(k * step).toPrecision(12)} ${unit}`, x, height + 13);
      }
    }
  }

  document.querySelectorAll(".gantt").forEach((figure) => {
    figure.closest("details").addEventListener("toggle", () => {
      inflated(figure.dataset.runs).json().then((data) => { figure.chart = new Gantt(figure, data); }).catch((error) => {
        figure.textContent = "This chart cannot be drawn: " + error.message;
        console.error(error);
      });
    }, { once: true });
  });
})();
