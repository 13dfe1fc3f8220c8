
/* The figures of the report. */

const state = { report: JSON.parse(document.getElementById('report').textContent),
	axis: 'steps', log: false, smoothing: 0.6, range: null, open: new Map() };

/* Choices for the x axis. `values` returns nothing if a run has no such data. */
const AXES = {
	steps: { label: 'Step', show: whole, values: series => series.step },
	epochs: { label: 'Epoch', show: short,
		values: (series, run) => run.steps_per_epoch && series.step && series.step.map(step => step / run.steps_per_epoch) },
	time: { label: 'Time', show: seconds, values: series => series.elapsed_s },
	sent: { label: 'Data sent', show: bytes, values: (series, run) => run.world !== 1 && series.sent_bytes },
};
const CLASSES_SHOWN = 20, RANKS_SHOWN = 64;

const sum = values => values.reduce((total, value) => total + value, 0);
const mean = values => values && values.length ? sum(values) / values.length : 0;

/* Exponential moving average, corrected for its bias at the start. Rates need the harmonic mean. */
function smooth(values, weight, harmonic) {
	const map = value => harmonic ? 1 / value : value;
	let sum = 0, total = 0;

	return values.map(value => {
		if (value === null)
			return null;
		sum = weight * sum + map(value);
		total = weight * total + 1;
		return map(sum / total);
	});
}

/* The line of one metric in a run's 'steps' or 'evals'; false if the run lacks it. */
function lineOf(run, kind, key, extra) {
	const series = run[kind], x = AXES[state.axis].values(series, run), y = series[key];
	const smoothed = kind === 'steps' && state.smoothing > 0 && !extra.exact;

	return Boolean(x && y) && { x, y: smoothed ? smooth(y, state.smoothing, key === 'samples_per_s') : y, raw: smoothed && y, low: series[key + '_min'],
		high: series[key + '_max'], width: series.width, dots: kind === 'evals',
		marked: kind === 'evals' && series.width === 1 ? series.step.indexOf(run.best_step) : -1, ...extra };
}

/* Omits the chart if every value is zero or `options.neutral`. */
function addLines(grid, title, candidates, options) {
	const { runs } = state.report, lines = candidates.filter(Boolean), axis = AXES[state.axis];
	const end = Math.max(...runs.flatMap(run => (axis.values(run.steps, run) || []).slice(-1)));
	const width = Math.max(...lines.map(line => line.low ? line.width : 1));
	const marks = runs.length === 1 ? decisionMarks(runs[0]) : [];
	const notes = [width > 1 && `Each point is the mean of up to ${width} values${options.log ? '' : '; the band shows their range'}.`,
		lines.some(line => line.marked >= 0) && 'The large dot marks the best checkpoint.', marks.length > 0 && 'Dashed lines mark changes of the synchronisation.'];

	if (lines.some(line => line.x.length > 1 && line.y.some(y => y && y !== options.neutral)))
		curves(grid, title, notes.filter(Boolean).join(' '), { lines, marks, ...options,
			axis: { ...axis, range: state.range || [0, end], zoomed: state.range, zoom: range => update({ range }) } });
}

function addCurves(grid, title, kind, key, options) {
	addLines(grid, title, state.report.runs.map((run, i) => lineOf(run, kind, key, { name: run.name, ...look(i), exact: options.exact })), options);
}

/* The evaluation data are called validation data if they selected the model. */
function splitOf(runs) {
	const number = runs.filter(run => run.validation).length;

	return number === 0 ? 'Test' : number === runs.length ? 'Validation' : 'Validation or test';
}

/* Training and test loss share a chart if there is only one run. */
function addLoss(grid) {
	const { runs } = state.report, options = { show: short, log: state.log };

	if (runs.length > 1) {
		addCurves(grid, `${splitOf(runs)} loss`, 'evals', 'loss', options);
		addCurves(grid, 'Training loss', 'steps', 'loss', options);
	} else {
		addLines(grid, 'Loss', [lineOf(runs[0], 'evals', 'loss', { name: splitOf(runs).toLowerCase(), ...look(1) }),
			lineOf(runs[0], 'steps', 'loss', { name: 'training', ...look(0) })], options);
	}
}

function addClasses(grid, run) {
	const classes = (run.classes || []).filter(each => each.f1 !== null), rate = value => value === null ? '–' : percent(value);
	const shown = classes.length > CLASSES_SHOWN ? [...classes].sort((a, b) => a.f1 - b.f1).slice(0, CLASSES_SHOWN) : classes;

	if (shown.length)
		bars(grid, `${splitOf([run])} F1 by class`, shown.length < classes.length && `The ${CLASSES_SHOWN} lowest of ${classes.length} classes.`, {
			show: percent, rows: shown.map(each => ({ name: String(each.class), parts: [{ name: 'F1', colour: 'c2', value: each.f1 }],
				details: [`precision: ${rate(each.precision)}`, `recall: ${rate(each.recall)}`, `samples: ${whole(each.count)}`] })) });
}

/* Returns the indices of the classes in the most frequent mistakes, and then of the largest classes. */
function confusedClasses(matrix, classes) {
	const mistakes = matrix.flatMap((row, i) => Object.entries(row).filter(([k, number]) => +k !== i && number).map(([k, number]) => [number, i, +k]));
	const largest = [...classes.keys()].sort((a, b) => classes[b].count - classes[a].count);

	return [...new Set([...mistakes.sort((a, b) => b[0] - a[0]).flatMap(([, ...pair]) => pair), ...largest])].slice(0, CLASSES_SHOWN);
}

function addConfusion(grid, title, matrix, { classes, samples }) {
	const all = classes.length <= CLASSES_SHOWN, shown = all ? [...classes.keys()] : confusedClasses(matrix, classes);
	const rows = shown.map(i => classes[i].class), columns = all ? rows : [...rows, '(all others)'], size = row => classes[shown[row]].count || 1;
	const values = shown.map(i => shown.map(k => matrix[i][k] || 0)).map((row, r) => all ? row : [...row, classes[shown[r]].count - sum(row)]);
	const unseen = samples - sum(classes.map(each => each.count));

	heatmap(grid, title, 'Rows are actual classes, and columns are predicted classes. Colour shows the share of the row.' +
		(all ? '' : ` Only the ${CLASSES_SHOWN} most confused of ${classes.length} classes are shown.`) +
		(unseen ? ` Not shown: ${plural(unseen, 'sample')} of classes that the training data lacks.` : ''), {
		rows, columns, values, colour: 'c2', show: value => value || columns.length < 6 ? whole(value) : '', level: (value, row) => value / size(row),
		describe: (row, column, value) => `${rows[row]} predicted as ${columns[column]}: ${whole(value)} (${percent(value / size(row))})` })
		.classList.toggle('full', columns.length > 12);
}

function addPredictions(grid, run) {
	if (!run.evaluation)
		return;
	const { confusion, sparse_confusion, predictions, samples, missing } = run.evaluation, matrix = confusion || sparse_confusion;
	const title = `${splitOf([run])} ${run.classes ? 'confusion matrix' : 'predictions against actual values'}`;

	if (matrix)
		addConfusion(grid, title, matrix, run.evaluation);
	else if (predictions)
		scatter(grid, title, (predictions.actual.length < samples ? `${predictions.actual.length} of ${whole(samples)} samples. ` : '') +
			'Exact predictions lie on the line.', { x: predictions.actual, y: predictions.predicted, labels: ['Actual', 'Predicted'] });
	else
		figure(grid, title, `Not shown: ${missing || 'the model has too many outputs'}.`).classList.add('full');
}

function addHosts(grid, run) {
	const hosts = (run.per_host || []).filter(each => each.samples), key = hosts.some(each => 'accuracy' in each) ? 'accuracy' : 'loss';

	if (hosts.length)
		bars(grid, `${splitOf([run])} ${key} by host`, 'Each host evaluates the model on its own data.', {
			show: key === 'loss' ? short : percent, rows: hosts.map(each => ({ name: each.host,
				parts: [{ name: key, colour: 'c2', value: each[key] }], details: [`samples: ${whole(each.samples)}`] })) });
}

/* The time and the traffic that each run needed for the highest accuracy that all runs reach. */
function addTimeToAccuracy(grid) {
	const reached = run => run.evals.accuracy_max || run.evals.accuracy;
	const runs = state.report.runs.map((run, i) => ({ ...run, ...look(i) })).filter(reached);
	const goal = Math.floor(Math.min(...runs.map(run => Math.max(...reached(run)))) * 1000) / 1000;

	if (runs.length < 2 || goal <= 0)
		return;
	for (const [name, key, show] of [['Time', 'elapsed_s', seconds], ['Data sent', 'sent_bytes', bytes]])
		bars(grid, `${name} to reach ${percent(goal)} accuracy`, 'The target is the highest accuracy that every run reaches.', {
			show, rows: runs.map(run => ({ name: run.name,
				parts: [{ name, colour: run.colour, value: run.evals[key][reached(run).findIndex(value => value >= goal)] }] })) });
}

const STEP_NOTE = 'Exposed communication is not overlapped with compute, and includes waiting for slower ranks.';

/* A bar of a step's time; `time` looks up its parts. A single rank does not communicate. */
function stepRow(name, run, time) {
	const [data, compute, comm, exposed, step] = ['data_s', 'compute_s', 'comm_s', 'exposed_comm_s', 'step_s'].map(key => time(key) || 0);
	const waiting = run.world === 1 ? 0 : exposed;

	return { name, details: run.world === 1 ? [] : [`overlapped communication: ${seconds(Math.max(0, comm - exposed))}`],
		parts: [{ name: 'data loading', colour: 'c4', value: data }, { name: 'compute', colour: 'c0', value: compute },
			{ name: 'exposed communication', colour: 'c1', value: waiting },
			{ name: 'other', colour: 'c5', value: Math.max(exposed, step - data - compute) - waiting }] };
}

const hasRankTimes = ({ ranks }) => Boolean(ranks && ranks.own_s);

function addStepTimes(grid) {
	const { runs } = state.report, timed = runs.filter(run => hasRankTimes(run) || run.steps.compute_s);

	if (!timed.length || (runs.length === 1 && hasRankTimes(runs[0]) && runs[0].world > 1))
		return; /* addRanks draws a bar for each rank */
	bars(grid, 'Mean step time', timed.some(run => run.world !== 1) && STEP_NOTE, { show: seconds,
		rows: timed.map(run => stepRow(run.name, run, key => mean((hasRankTimes(run) ? run.ranks : run.steps)[key]))) });
}

const rankName = (ranks, i) => ranks.hosts[i] ? `${i} · ${ranks.hosts[i]}` : String(i);

function addRanks(grid, run) {
	const { ranks } = run;

	if (!hasRankTimes(run) || ranks.data_s.length < 2)
		return;
	const own = ranks.data_s.map((value, i) => value + ranks.compute_s[i]);
	const step = median(ranks.step_s), slowest = own.indexOf(Math.max(...own)), lag = own[slowest] - median(own);
	const shown = own.map((value, i) => i).sort((a, b) => own[b] - own[a]).slice(0, RANKS_SHOWN).sort((a, b) => a - b);
	const note = lag > 0.05 * step && lag > 1e-3 ?
		`Straggler: rank ${rankName(ranks, slowest)} spends ${seconds(lag)} (${percent(+(lag / step).toFixed(2))} of a step) more on data loading and compute than the median rank.` :
		'No stragglers: no rank is slower than the median by more than 5 % of a step or 1 ms.';

	bars(grid, 'Mean step time by rank', `${note} ${STEP_NOTE}` + (shown.length < own.length ? ` Only the ${RANKS_SHOWN} slowest of ${own.length} ranks are shown.` : ''),
		{ show: seconds, rows: shown.map(i => stepRow(rankName(ranks, i), run, key => ranks[key][i])) });
	addDelays(grid, ranks, step, shown);
}

/* Shows ranks that were slow for only a part of the run. */
function addDelays(grid, ranks, step, shown) {
	const periods = ranks.own_s, usual = periods.map(median);
	const values = shown.map(rank => periods.map((period, i) => period[rank] === null ? null : Math.max(0, period[rank] - usual[i])));

	if (periods.length >= 3 && values.some(row => row.some(value => value > step * 0.2)))
		heatmap(grid, 'Slow ranks over time', 'Extra time per step for data loading and compute, compared with the median rank. ' +
			`Full colour is a whole step (${seconds(step)}) or more. Time runs from left to right, up to ${seconds(ranks.until_s[periods.length - 1])}.`, {
			rows: shown.map(i => rankName(ranks, i)), values, level: value => Math.min(1, value / step), colour: 'c1',
			describe: (row, column, value) => `rank ${rankName(ranks, shown[row])} at ${seconds(ranks.until_s[column])}: +${seconds(value)}` });
}

function addPrediction(grid, { plan }) {
	if (!plan)
		return;
	const [time, average] = plan.communication_only ? ['communication per step', 'mean'] : ['step time', 'median'];
	const row = (name, kind, colour, value) => value ? [{ name, parts: [{ name: time, colour, value }], details: [kind] }] : [];
	const chosen = plan.predicted_s || (plan.candidates.find(candidate => candidate.name === plan.name) || {}).step_s;
	const rows = [...row('chosen plan, measured', `${average} over the run`, 'c2', plan.measured_s), ...row('chosen plan, predicted', 'predicted', 'c0', chosen),
		...plan.candidates.filter((other, i, all) => other.name !== plan.name && i === all.findIndex(each => each.name === other.name))
			.flatMap(other => row(other.name, 'predicted', 'c5', other.step_s))];

	if (rows.length)
		bars(grid, `Predicted and measured ${time}`, `Chosen plan: ${plan.name}. Grey bars are predictions for other plans, ` +
			'including some that are listed only for comparison. Run dstrain plan for details.', { rows, show: seconds });
}

/* The matrix adds nothing to the topology if all pairs are about equally fast. */
function addBandwidth(grid, { network, topology }) {
	const known = network ? network.bytes_per_s.flat().filter(value => value > 0) : [];
	const low = Math.min(...known), high = Math.max(...known), varies = high > 1.15 * low;

	if (!known.length || (!varies && topology && topology.hosts.every(host => host.up)))
		return;
	const [unit, name] = [[1e9, 'Gbit/s'], [1e6, 'Mbit/s']].find(([size]) => 8 * high >= size) || [1e3, 'kbit/s'];
	const labelled = network.hosts.length <= 12;

	heatmap(grid, `Bandwidth between hosts${labelled ? ` (${name})` : ''}`, 'Rows send and columns receive, one pair at a time. ' +
		(varies ? `Stronger colour is faster: ${bits(low)} to ${bits(high)}.` : `All pairs reach about ${bits(low)}.`) +
		(network.together > 1 ? ` Each cell is the slowest link between two blocks of ${network.together} hosts.` : ''), {
		rows: network.hosts, columns: network.hosts, values: network.bytes_per_s, colour: 'c0', show: labelled && (value => short(8 * value / unit)),
		level: value => varies ? Math.max(0, Math.log(value / low) / Math.log(high / low)) : 0.3,
		describe: (row, column, value) => `${network.hosts[row]} to ${network.hosts[column]}: ${bits(value)}` });
}

/* Each run's bar adds up to its "Data sent" figure. The parts are known only since its last start. */
function addTraffic(grid) {
	const { runs } = state.report, ratio = run => run.payload_fp32 / run.payload_sent;
	const rows = runs.filter(run => run.total_sent > 0).flatMap(run => {
		const earlier = run.total_sent - run.bytes_sent;
		const parts = payload => [{ name: 'gradients and weights', colour: 'c0', value: payload },
			{ name: 'headers and encryption', colour: 'c4', value: run.header_sent }, { name: 'control and setup', colour: 'c5', value: run.control_sent },
			{ name: run.bytes_sent ? 'before the last restart' : 'all traffic', colour: 'c6', value: earlier }];

		return [{ name: runs.length > 1 ? run.name : 'sent', parts: parts(run.payload_sent) },
			...ratio(run) > 1.05 && !earlier ? [{ name: 'without compression', parts: parts(run.payload_fp32) }] : []];
	});

	if (rows.length)
		bars(grid, 'Data sent by all ranks', rows.length === 2 && runs.length === 1 &&
			`Compression made the gradients and weights ${ratio(runs[0]).toFixed(1)} times smaller; other traffic is not compressed.`, { rows, show: bytes });
}

/* `columns` are pairs of a heading and a function that returns the text of a row's cell. */
const addTable = (grid, title, note, columns, rows) => figure(grid, title, note, element('div', { class: 'scroll' }, element('table', {},
	element('tr', {}, ...columns.map(([name]) => element('th', {}, name))),
	...rows.map(row => element('tr', {}, ...columns.map(([, text]) => element('td', {}, text(row))))))));

/* Ranks change when a run resumes on other hosts, or continues without lost ones. */
function addMembers(grid, run) {
	const starts = run.members || (run.ranks || { starts: [] }).starts;
	const columns = [['From step', start => whole(start.step)], ['Ranks', start => whole(start.ranks)],
		['Hosts', start => Array.isArray(start.hosts) ? start.hosts.map(host => `${host.host}:${host.ranks}`).join(', ') : whole(start.hosts)],
		...run.members ? [['Pause', start => start.pause_s ? seconds(start.pause_s) : ''],
			['Repeated steps', start => start.repeated_steps ? whole(start.repeated_steps) : ''], ['Reason', start => start.why || '']] : []];

	if (starts.length > 1)
		addTable(grid, 'Restarts and resizes', '', columns, starts);
}

function addDecisions(grid, { decisions }) {
	if (!decisions)
		return;
	const time = value => value === null ? '–' : seconds(value), { flags } = decisions[decisions.length - 1];
	const columns = [['After step', each => whole(each.step)], ['Choice', each => each.summary], ['Reason', each => each.why],
		['Predicted step', each => time(each.step_s)], ['Measured step', each => time(each.measured_s)],
		['Extra steps', each => each.step_factor < 1.015 ? 'none' : `${whole(100 * (each.step_factor - 1))} %`]];

	addTable(grid, decisions.some(each => each.flags) ? 'Decisions of --auto' : 'Plans', 'Extra steps are those expected to reach the same loss as with exact averaging in every step (bsp). ' +
		(flags ? `To repeat the last choice: ${flags}` : ''), columns, decisions).classList.add('full');
}

/* The positions of a run's decisions on the x axis: the last point before each, where the axis is not in steps. */
function decisionMarks(run) {
	const x = AXES[state.axis].values(run.steps, run);

	return (x && run.decisions || []).filter(({ step }) => step > 0 && step >= run.steps.step[0])
		.map(({ step }) => state.axis === 'steps' ? step : x[run.steps.step.filter(each => each <= step).length - 1]);
}

/* Adds a grid that `fill` fills, below `heading` if there is one. An empty section is removed. */
function section(parent, heading, fill) {
	const grid = element('div', { class: 'charts' }), part = element('section', {}, heading ? element('h2', {}, heading) : '', grid);

	parent.append(part);
	fill(grid);
	if (!grid.children.length)
		part.remove();
}

function addResults(grid, run) {
	addPredictions(grid, run);
	addClasses(grid, run);
	addHosts(grid, run);
}

function addRunDetails(grid, run) {
	addDecisions(grid, run);
	addRanks(grid, run);
	addPrediction(grid, run);
	addBandwidth(grid, run);
	addMembers(grid, run);
}

/* A collapsible section for one of several runs; it is drawn only while it is open. */
function addRunSection(parent, run, open) {
	const part = element('details', {}, element('summary', {}, run.name));

	part.open = open;
	part.ontoggle = () => part.open === open || update({ open: state.open.set(run.name, part.open) });
	parent.append(part);
	if (open)
		section(part, '', grid => {
			addTopology(grid, run);
			addRunDetails(grid, run);
		});
}

function draw(container) {
	const { runs } = state.report, only = runs.length === 1 && runs[0], split = splitOf(runs), best = only || runs[state.report.best];

	if (only)
		section(container, '', grid => addTopology(grid, only));
	section(container, '', grid => {
		addCurves(grid, `${split} accuracy`, 'evals', 'accuracy', { show: percent, ceiling: 1 });
		addCurves(grid, `${split} R²`, 'evals', 'r2', { show: short, ceiling: 1 });
		addCurves(grid, `${split} RMSE`, 'evals', 'rmse', { show: short });
		addLoss(grid);
		if (only)
			addResults(grid, only);
	});
	if (best && !only)
		section(container, `Best run: ${best.name}`, grid => addResults(grid, best));
	section(container, 'Performance', grid => {
		addTimeToAccuracy(grid);
		addStepTimes(grid);
		if (only)
			addRunDetails(grid, only);
		addCurves(grid, 'Samples per second', 'steps', 'samples_per_s', { show: count });
		addTraffic(grid);
	});
	section(container, 'Training details', grid => {
		addCurves(grid, 'Gradient norm', 'steps', 'gradient_norm', { show: short, log: true });
		if (runs.some(run => new Set(run.steps.lr).size > 1))
			addCurves(grid, 'Learning rate', 'steps', 'lr', { show: short, exact: true });
		addCurves(grid, 'Weight divergence between ranks (consensus distance)', 'steps', 'consensus_distance', { show: short });
		addCurves(grid, 'Steps for the same loss, relative to bsp (estimated)', 'steps', 'step_factor', { show: short, exact: true, neutral: 1 });
		addCurves(grid, 'Staleness of updates', 'steps', 'staleness', { show: short });
		addCurves(grid, 'Privacy budget spent (ε)', 'steps', 'epsilon_spent', { show: short, exact: true });
	});
	for (const run of only ? [] : runs)
		addRunSection(container, run, state.open.has(run.name) ? state.open.get(run.name) : runs.length < 4);
}

/* Controls for all curves. They are outside the redrawn container, so that they keep the focus. */
function makeControls() {
	const input = (attributes, change) => Object.assign(element('input', attributes), { oninput: ({ target }) => update(change(target)) });
	const axes = Object.entries(AXES).map(([axis, { label }]) => element('label', { 'data-axis': axis },
		input({ type: 'radio', name: 'axis', ...axis === state.axis && { checked: '' } }, () => ({ axis, range: null })), label));

	return element('fieldset', {}, element('span', {}, ...axes),
		element('label', {}, input({ type: 'checkbox' }, box => ({ log: box.checked })), 'Log scale for loss'),
		element('label', {}, 'Smoothing', input({ type: 'range', min: 0, max: 0.99, step: 0.01, value: state.smoothing }, slider => ({ smoothing: +slider.value }))),
		element('span', { class: 'note hint' }, 'Drag to zoom'),
		Object.assign(element('button', {}, 'Reset zoom'), { onclick: () => update({ range: null }) }));
}

function refreshControls() {
	const runs = state.report.runs.filter(run => run.steps.step);

	controls.hidden = !runs.length;
	controls.querySelector('button').hidden = !state.range;
	for (const label of controls.querySelectorAll('[data-axis]'))
		label.hidden = !runs.every(run => AXES[label.dataset.axis].values(run.steps, run));
}

function update(changes) {
	Object.assign(state, changes);
	refreshControls();
	redraw();
}

/* The summary is part of the HTML, for readers without JavaScript. */
function refreshSummary() {
	const { runs } = state.report;

	document.querySelectorAll('.results tbody tr').forEach((row, i) => row.classList.toggle('best', i === state.report.best));
	runs[0].figures.forEach((pair, f) => {
		for (const cell of document.querySelectorAll(`[data-figure="${f}"]`)) {
			cell.hidden = runs.every(run => !run.figures[f][1]);
			if (cell.dataset.run)
				cell.textContent = runs[cell.dataset.run].figures[f][1];
		}
	});
}

async function poll() {
	const status = document.getElementById('when');

	try {
		state.report = await (await fetch('figures', { cache: 'no-store' })).json();
	} catch {
		status.textContent = 'Disconnected from the server. Showing the last update.';
		return;
	}
	const live = state.report.runs.some(run => run.live);

	refreshSummary();
	if (!live || !document.querySelector('canvas:hover, svg:hover'))
		update({});
	status.textContent = live ? `Live. Updated at ${new Date().toLocaleTimeString()}.` : 'Training has ended.';
	if (live)
		setTimeout(poll, 2000);
}

const controls = makeControls();

document.getElementById('charts').before(controls);
refreshControls();
const redraw = render(draw);

if (state.report.serves)
	setTimeout(poll, 1000);
