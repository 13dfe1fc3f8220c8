/* Building blocks of the report and the simulation page: units, and figures drawn with Chart.js. */
'use strict';

/* Names from recipes and files are only ever added as text, never as markup. */
function element(name, attributes, ...children) {
	const made = document.createElement(name);

	for (const [key, value] of Object.entries(attributes))
		made.setAttribute(key, value);
	made.append(...children);
	return made;
}

const whole = value => Math.round(value).toLocaleString('en');
const percent = value => +(100 * value).toFixed(2) + ' %';
const plural = (number, noun) => `${number} ${noun}${number === 1 ? '' : 's'}`;

function short(value, digits = 3) {
	const rounded = +value.toPrecision(digits), size = Math.abs(rounded);

	return size >= 1e5 || (size > 0 && size < 1e-3) ? rounded.toExponential().replace('+', '') : String(rounded);
}

function scaled(value, units, base, digits) {
	let i = 0;

	for (; i + 1 < units.length && Math.abs(value) >= base * 0.9995; i++)
		value /= base;
	return short(value, digits) + units[i];
}

const count = (value, digits) => scaled(value, ['', 'k', 'M', 'G', 'T'], 1000, digits);
const bytes = (value, digits) => scaled(value, [' B', ' KiB', ' MiB', ' GiB', ' TiB', ' PiB'], 1024, digits);
const bits = bytesPerSecond => scaled(8 * bytesPerSecond, [' bit/s', ' kbit/s', ' Mbit/s', ' Gbit/s', ' Tbit/s'], 1000);

function seconds(value, digits) {
	if (value < 59.5)
		return value ? scaled(value * 1e6, [' µs', ' ms', ' s'], 1000, digits) : '0 s';
	const [small, large, unit] = value < 3600 ? [Math.round(value), 'min', 's'] : [Math.round(value / 60), 'h', 'min'];

	return `${Math.floor(small / 60)} ${large}` + (small % 60 ? ` ${small % 60} ${unit}` : '');
}

function median(values) {
	const sorted = values.filter(value => value !== null).sort((a, b) => a - b);

	return sorted.length ? sorted[Math.floor((sorted.length - 1) / 2)] : 0;
}

/* The unit in which an axis from 0 to `high` has round ticks. */
function tickUnit(show, high) {
	if (show === bytes)
		return 1024 ** Math.max(0, Math.floor(Math.log2(high || 1) / 10));
	return show === seconds ? [3600, 60].find(unit => high >= 4 * unit) || 1 : 1;
}

/* Tick labels with the fewest digits that distinguish them. */
const tickLabels = (show, unit = 1) => (value, index, ticks) => show(value * unit,
	[3, 4, 5, 6].find(digits => new Set(ticks.map(tick => show(tick.value * unit, digits))).size === ticks.length) || 7);

/* A colour of page.css; a canvas cannot use the variables itself. */
const paint = (name, opacity = 1) => getComputedStyle(document.documentElement).getPropertyValue('--' + name).trim() +
	Math.round(255 * opacity).toString(16).padStart(2, '0');

/* Colour and dashes of the i-th run or policy, the same in every chart. */
const look = i => ({ colour: 'c' + i % 8, dash: [[], [7, 3], [2, 3], [9, 3, 2, 3]][Math.floor(i / 4) % 4] });

function figure(parent, title, note, ...content) {
	const box = element('figure', {}, element('h3', {}, title), ...content, note ? element('figcaption', {}, note) : '');

	parent.append(box);
	return box;
}

function addDownload(box, format, url) {
	const button = element('button', { class: 'save', title: `Download as ${format}` }, format);
	const name = box.firstChild.textContent.replace(/[^\p{L}\p{N}]+/gu, '-');

	button.onclick = () => element('a', { download: `${name}.${format}`.toLowerCase(), href: url() }).click();
	box.append(button);
}

/* Fills the canvas, so that a downloaded image is not transparent. */
const backdrop = {
	id: 'backdrop',
	beforeDraw({ ctx, width, height }) {
		ctx.fillStyle = paint('card');
		ctx.fillRect(0, 0, width, height);
	},
};

function chart(parent, title, note, height, config) {
	const canvas = element('canvas', { role: 'img', 'aria-label': title });
	const frame = element('div', { class: 'frame' }, canvas);

	frame.style.height = height + 'px';
	addDownload(figure(parent, title, note, frame), 'PNG', () => canvas.toDataURL());
	return new Chart(canvas, { ...config, plugins: [backdrop, ...config.plugins || []] });
}

/* Selects the nearest point of each named line, as lines have different x values. */
Chart.Interaction.modes.lines = (drawn, { x }) => drawn.getSortedVisibleDatasetMetas().flatMap(({ data, index }) => {
	const distance = i => data[i].skip ? Infinity : Math.abs(data[i].x - x);
	const nearest = data.reduce((best, point, i) => distance(i) < distance(best) ? i : best, 0);

	return drawn.data.datasets[index].label && data.length && x < data[data.length - 1].x + 40 ?
		[{ element: data[nearest], datasetIndex: index, index: nearest }] : [];
});

/* The line itself, then its band from `low` to `high`, or else its unsmoothed values `raw`. */
function lineDatasets(line, group, unit, log, bands) {
	const points = values => values.map((y, i) => ({ x: line.x[i] / unit, y: log && y <= 0 ? null : y }));
	const plain = { group, pointRadius: 0, borderWidth: 0 }, dot = line.dots && line.x.length <= 30 || line.x.length === 1 ? 2.5 : 0;
	const main = { group, label: line.name, data: points(line.y), borderColor: paint(line.colour), borderWidth: 2,
		backgroundColor: paint(line.colour), borderDash: line.dash, borderJoinStyle: 'round',
		pointRadius: line.x.map((x, i) => i === line.marked ? 5.5 : dot) };

	if (line.low && bands)
		return [main, { ...plain, band: true, data: points(line.low) },
			{ ...plain, band: true, data: points(line.high), fill: '-1', backgroundColor: paint(line.colour, 0.16) }];
	return line.raw ? [main, { ...plain, data: points(line.raw), borderWidth: 1, borderColor: paint(line.colour, 0.25) }] : [main];
}

function toggleLine(event, item, { chart: drawn }) {
	const { datasets } = drawn.data;

	datasets.forEach((set, i) => set.group === datasets[item.datasetIndex].group && drawn.setDatasetVisibility(i, item.hidden));
	drawn.update();
}

/* Calls `zoom` with the range that the mouse was dragged over, and with null after a double click. */
function onDrag(drawn, unit, zoom) {
	const { canvas } = drawn, selection = element('div', { class: 'selection' });
	const at = event => Math.min(drawn.chartArea.right, Math.max(drawn.chartArea.left, event.offsetX));

	canvas.ondblclick = () => zoom(null);
	canvas.onpointerdown = down => {
		const start = at(down), span = event => [start, at(event)].sort((a, b) => a - b);

		if (down.button || down.pointerType === 'touch')
			return;
		canvas.setPointerCapture(down.pointerId);
		canvas.onpointermove = event => {
			const [left, right] = span(event);

			Object.assign(selection.style, { left: left + 'px', width: right - left + 'px' });
			canvas.after(selection);
		};
		canvas.onpointerup = event => {
			const [left, right] = span(event);

			selection.remove();
			canvas.onpointermove = canvas.onpointerup = null;
			if (right - left > 8)
				zoom([left, right].map(x => unit * drawn.scales.x.getValueForPixel(x)));
		};
	};
}

/* Keeps a few multiples of each power of ten, fewer on a long axis. Times get round minutes and hours. */
function thinLogTicks(scale, show) {
	const ratio = scale.max / scale.min, round = new RegExp(`^[${ratio > 1000 ? '1' : ratio > 8 ? '125' : '12357'}]\\.0e`);

	if (show === seconds && ratio > 100)
		scale.ticks = [1, 10, 60, 600, 3600, 36000, 360000].map(value => ({ value }));
	else
		scale.ticks = scale.ticks.filter(({ value }) => round.test(value.toExponential(1)));
}

/* Fits the y axis to the visible lines. Bands are cut off, because one extreme value would flatten the lines. */
function ignoreBands(scale) {
	const ranges = scale.getMatchingVisibleMetas().filter(({ index }) => !scale.chart.data.datasets[index].band)
		.map(({ controller }) => controller.getMinMax(scale, false));
	const min = Math.min(...ranges.map(range => range.min)), max = Math.max(...ranges.map(range => range.max));

	if (min < max)
		Object.assign(scale, { min, max });
}

const verticals = values => ({
	id: 'verticals',
	beforeDatasetsDraw({ ctx, chartArea, scales }) {
		ctx.save();
		ctx.strokeStyle = paint('quiet');
		ctx.setLineDash([3, 3]);
		ctx.beginPath();
		for (const x of values.map(value => scales.x.getPixelForValue(value))) {
			ctx.moveTo(x, chartArea.top);
			ctx.lineTo(x, chartArea.bottom);
		}
		ctx.stroke();
		ctx.restore();
	},
});

/*
 * Draws lines { name, colour, dash, x, y, low, high, raw, dots, marked } over `axis` { label, show, range, zoom }.
 * `show` formats y values; the y axis never exceeds `ceiling`. `marks` are x values that get a vertical line.
 */
function curves(parent, title, note, { lines, axis, show, log: wantsLog, ceiling = Infinity, marks = [] }) {
	const positive = lines.flatMap(line => line.raw || line.y).filter(y => y > 0);
	const log = wantsLog && Math.max(...positive) > 4 * Math.min(...positive); /* a short range has too few ticks */
	const [min, max] = axis.range || [0, Math.max(...lines.flatMap(line => line.x.slice(-1)))];
	const unit = tickUnit(axis.show, max), negative = lines.some(line => (line.low || line.y).some(y => y < 0));
	const x = { type: 'linear', min: min / unit, max: max / unit, title: { display: true, text: axis.label }, grid: { display: false },
		ticks: { callback: tickLabels(axis.show, unit), maxTicksLimit: 8, maxRotation: 0, includeBounds: false,
			precision: axis.show === whole ? 0 : undefined } };
	const y = { type: log ? 'logarithmic' : 'linear', bounds: log ? 'data' : 'ticks', grid: { drawBorder: false, tickLength: 0 },
		ticks: { callback: tickLabels(show), maxTicksLimit: log ? 12 : 7, padding: 6 }, afterDataLimits: ignoreBands,
		afterBuildTicks(scale) {
			scale.max = Math.min(scale.max, ceiling);
			scale.min = Math.max(scale.min, negative ? -Infinity : 0);
			if (log)
				thinLogTicks(scale, show);
			scale.ticks = scale.ticks.filter(({ value }) => value >= scale.min && value <= scale.max);
		} };
	const drawn = chart(parent, title, note, 240 + 20 * Math.floor(lines.length / 3), {
		type: 'line', data: { datasets: lines.flatMap((line, i) => lineDatasets(line, i, unit, log, !wantsLog)) },
		plugins: [verticals(marks.filter(mark => mark >= min && mark <= max).map(mark => mark / unit))],
		options: { scales: { x, y }, interaction: { mode: 'lines', intersect: false }, layout: { padding: { top: 4, right: 6 } },
			clip: axis.zoomed ? { left: 0, right: 0, top: 6, bottom: 6 } : 8, plugins: {
				legend: { display: lines.length > 1, onClick: toggleLine, labels: { filter: item => item.text } },
				tooltip: { position: 'nearest', callbacks: { title: () => '', label: ({ dataset, parsed }) =>
					`${dataset.label}: ${show(parsed.y, 4)} (${axis.label.toLowerCase()}: ${axis.show(parsed.x * unit)})` } } } } });

	if (axis.zoom)
		onDrag(drawn, unit, axis.zoom);
}

/* Draws the points `x`, `y` on two equal axes, with the diagonal. `labels` name the axes. */
function scatter(parent, title, note, { x, y, labels }) {
	const range = [Math.min(...x, ...y), Math.max(...x, ...y)];
	const axis = text => ({ type: 'linear', title: { display: true, text }, ticks: { callback: tickLabels(count), maxTicksLimit: 7, maxRotation: 0 } });

	chart(parent, title, note, 320, { type: 'scatter', data: { datasets: [
		{ data: x.map((value, i) => ({ x: value, y: y[i] })), backgroundColor: paint('c0', 0.5), borderWidth: 0 },
		{ data: range.map(value => ({ x: value, y: value })), showLine: true, borderColor: paint('quiet'), borderWidth: 1, pointRadius: 0 }] },
	options: { scales: { x: axis(labels[0]), y: axis(labels[1]) }, plugins: { legend: { display: false }, tooltip: { filter: item => item.datasetIndex === 0,
		callbacks: { label: ({ parsed }) => `${labels[0]}: ${short(parsed.x, 5)}, ${labels[1].toLowerCase()}: ${short(parsed.y, 5)}` } } } } });
}

/* Breaks a long label into at most three lines. */
const wrap = (text, width) => (text.match(new RegExp(`.{1,${width}}(?= |$)|.{${width}}`, 'gu')) || ['']).map(line => line.trim())
	.flatMap((line, i, all) => i > 2 ? [] : i === 2 && all.length > 3 ? line + '…' : line);

/* Draws rows { name, parts: [{ name, colour, value }], details } as stacked bars. `details` are extra tooltip lines. */
function bars(parent, title, note, { rows, show }) {
	const total = row => row.parts.reduce((sum, part) => sum + part.value, 0), most = Math.max(...rows.map(total));
	const datasets = rows[0].parts.map((part, p) => ({ label: part.name, data: rows.map(row => row.parts[p].value),
		backgroundColor: rows.map(row => paint(row.parts[p].colour)), maxBarThickness: 20 })).filter(set => set.data.some(Boolean));
	const labels = rows.map(row => wrap(row.name, innerWidth < 500 ? 20 : 30)), lines = Math.max(...labels.map(label => label.length));
	const totals = { id: 'totals', afterDatasetsDraw({ ctx, scales }) {
		const shown = i => datasets.reduce((sum, set, k) => sum + (scales.x.chart.isDatasetVisible(k) ? set.data[i] : 0), 0);

		Object.assign(ctx, { fillStyle: paint('front'), font: `12px ${Chart.defaults.font.family}`, textBaseline: 'middle' });
		rows.forEach((row, i) => ctx.fillText(show(shown(i)), scales.x.getPixelForValue(shown(i)) + 6, scales.y.getPixelForValue(i)));
	} };

	if (!datasets.length)
		return;
	chart(parent, title, note, 60 + rows.length * ((rows.length > 16 ? 3 : 11) + 15 * lines), {
		type: 'bar', data: { labels, datasets }, plugins: [totals],
		options: { indexAxis: 'y', layout: { padding: { right: 76 } }, interaction: { mode: 'index', axis: 'y', intersect: false },
			scales: { x: { stacked: true, display: false, min: 0, max: most },
				y: { stacked: true, grid: { display: false }, ticks: { autoSkip: false },
					afterFit: scale => { scale.width += 4; } } },
			plugins: { legend: { display: rows[0].parts.length > 1 }, tooltip: { callbacks: {
				title: ([item]) => rows[item.dataIndex].name, label: item => `${item.dataset.label}: ${show(item.raw)}`,
				footer: ([item]) => rows[item.dataIndex].details || [] } } } } });
}

/* Draws `values` (null: unknown) as a table of shaded cells. `level` maps a value and its row to 0..1; `show` and `columns` are optional. */
function heatmap(parent, title, note, { rows, columns, values, level, show, describe, colour }) {
	const cell = (value, row, column) => {
		if (value === null)
			return element('td', {});
		const made = element('td', { title: describe(row, column, value), class: level(value, row) > 0.6 ? 'inverse' : '' }, show ? show(value) : '');

		made.style.background = paint(colour, 0.08 + 0.92 * level(value, row));
		return made;
	};
	const upright = columns && columns.length > 2 && (columns.length > 12 || columns.some(name => name.length > Math.max(5, 30 / columns.length)));
	const label = name => element('span', { title: name }, name);

	return figure(parent, title, note, element('div', { class: 'scroll' }, element('table', { class: show ? 'heatmap' : 'heatmap dense' },
		columns ? element('tr', { class: upright ? 'upright' : '' }, ...['', ...columns].map(name => element('th', {}, label(name)))) : '',
		...rows.map((name, i) => element('tr', {}, element('th', { scope: 'row' }, label(name)), ...values[i].map((value, k) => cell(value, i, k)))))));
}

/* Calls `draw` with the emptied container now, and whenever the colours or the width change. Returns that function. */
function render(draw) {
	const container = document.getElementById('charts');
	let width = innerWidth;
	const redraw = () => {
		container.style.minHeight = container.offsetHeight + 'px'; /* keeps the scroll position */
		Object.values(Chart.instances).forEach(drawn => drawn.destroy());
		container.replaceChildren();
		Object.assign(Chart.defaults, { color: paint('quiet'), borderColor: paint('grid'), animation: false, maintainAspectRatio: false });
		draw(container);
		container.style.minHeight = '';
		Object.values(Chart.instances).forEach(drawn => drawn.resize());
		width = innerWidth;
	};

	Chart.defaults.font.family = getComputedStyle(document.body).fontFamily;
	Object.assign(Chart.defaults.plugins.legend, { align: 'start' });
	Object.assign(Chart.defaults.plugins.legend.labels, { boxWidth: 14, boxHeight: 8 });
	for (const query of ['(prefers-color-scheme: dark)', 'print'])
		matchMedia(query).addEventListener('change', redraw);
	addEventListener('resize', () => width === innerWidth || redraw());
	redraw();
	return redraw;
}
