
const state = { report: JSON.parse(document.getElementById('report').textContent), axis: 'steps', log: false, open: new Map() };

/* Colour and dashes of a run, the same in every chart. */
const look = i => ({ colour: 'c' + i % 8, dash: DASHES[Math.floor(i / 4) % DASHES.length] });
const median = values => {
	const sorted = values.filter(value => value !== null).sort((a, b) => a - b);

	return sorted.length ? sorted[Math.floor((sorted.length - 1) / 2)] : 0;
};

/* The curve of one column of `series`; null if the run has none. */
function lineOf(series, key, extra) {
	const axis = AXES[state.axis].key;

	return series[key] && series[axis] && { x: series[axis], y: series[key], low: series[key + '_min'],
		high: series[key + '_max'], ...extra };
}

/* Smoothing is said: points stand for several steps where a run is long. */
function thinned(runs, series, what) {
	const widths = runs.map(run => run[series].width || 1), most = Math.max(...widths);

	return most > 1 ? `Line: mean of ${most} ${what}; shade: from the least to the greatest of them.` : '';
}

function addCurves(grid, title, series, key, options) {
	const { runs } = state.report;
	const lines = runs.map((run, i) => lineOf(run[series], key, { name: run.name, dots: series === 'evals', ...look(i) })).filter(Boolean);

	if (lines.some(line => line.x.length > 1))
		curves(grid, title, thinned(runs, series, series === 'evals' ? 'evaluations' : 'steps'),
			{ lines, axis: AXES[state.axis], ...options });
}

/* Name of the evaluation data: validation data if they selected the model. */
function splitOf(runs) {
	const count = runs.filter(run => run.validation).length;

	return count === 0 ? 'Test' : count === runs.length ? 'Validation' : 'Validation or test';
}

/* Training and test loss share a chart if there is only one run. */
function addLoss(grid) {
	const { runs } = state.report, options = { show: short, log: state.log };

	if (runs.length > 1) {
		addCurves(grid, `${splitOf(runs)} loss`, 'evals', 'loss', options);
		addCurves(grid, 'Training loss', 'steps', 'loss', options);
		return;
	}
	const lines = [lineOf(runs[0].steps, 'loss', { name: 'training', ...look(0) }),
		lineOf(runs[0].evals, 'loss', { name: splitOf(runs).toLowerCase(), dots: true, ...look(1), dash: '' })].filter(Boolean);

	if (lines.some(line => line.x.length > 1))
		curves(grid, 'Loss', thinned(runs, 'steps', 'steps'), { lines, axis: AXES[state.axis], ...options });
}

const CLASSES_SHOWN = 20;

/* Classes that the model confuses; those with the lowest F1 if there are many. */
function addClasses(grid, run) {
	const classes = (run.classes || []).filter(each => each.f1 !== null);
	const shown = classes.length > CLASSES_SHOWN ? [...classes].sort((a, b) => a.f1 - b.f1).slice(0, CLASSES_SHOWN) : classes;

	if (shown.length)
		bars(grid, 'F1 by class', `Harmonic mean of precision and recall on the ${splitOf([run]).toLowerCase()} data.` +
			(shown.length < classes.length ? ` Shown are the ${CLASSES_SHOWN} lowest of ${classes.length} classes.` : ''), { show: percent,
			rows: shown.map(each => ({ name: String(each.class), parts: [{ name: 'F1', fill: 'c2', value: each.f1 }],
				more: [{ name: 'precision', value: each.precision === null ? '–' : percent(each.precision) },
					{ name: 'recall', value: each.recall === null ? '–' : percent(each.recall) },
					{ name: 'samples', value: whole(each.count) }] })) });
}

/* Bars of the time, and of the data, until each run first reaches what all of them reach. */
function addRace(grid) {
	const reached = run => run.evals.accuracy_max || run.evals.accuracy;
	const runs = state.report.runs.map((run, i) => ({ ...run, ...look(i) })).filter(reached);
	const goal = Math.floor(Math.min(...runs.map(run => Math.max(...reached(run)))) * 1000) / 1000;

	if (runs.length < 2 || goal <= 0)
		return;
	for (const [what, key, show] of [['Time', 'elapsed_s', seconds], ['Data sent', 'sent_bytes', bytes]])
		bars(grid, `${what} until ${percent(goal)} accuracy`, 'Up to the first evaluation with the accuracy that all of them reach.', {
			show, rows: runs.map(run => ({ name: run.name, parts: [{ name: what, fill: run.colour,
				value: run.evals[key][reached(run).findIndex(value => value >= goal)] }] })) });
}

/* Shares of a step's time. */
function parts({ data, compute, comm, exposed, step }) {
	const other = step === undefined ? 0 : Math.max(0, step - data - compute - exposed);

	return [{ name: 'data', fill: 'c4', value: data }, { name: 'computation', fill: 'c0', value: compute },
		{ name: 'exposed communication', fill: 'c1', value: exposed }, { name: 'other', fill: 'c5', value: other },
		{ name: 'hidden communication', fill: 'c1', value: Math.max(0, comm - exposed), thin: true }];
}

const STEP_NOTE = 'Mean per step. Exposed communication makes a step longer, and includes waiting for slower ranks; hidden communication overlaps with computation.';

function meanParts(run) {
	const { steps, ranks } = run, mean = values => values && values.length ? values.reduce((sum, value) => sum + value, 0) / values.length : 0;

	if (ranks && ranks.own_s)
		return parts({ data: mean(ranks.data_s), compute: mean(ranks.compute_s), comm: mean(ranks.comm_s),
			exposed: mean(ranks.exposed_comm_s), step: mean(ranks.step_s) });
	return steps.compute_s ? parts({ data: mean(steps.data_s), compute: mean(steps.compute_s), comm: mean(steps.comm_s),
		exposed: mean(steps.exposed_comm_s) }) : null;
}

function addMeans(grid) {
	if (state.report.runs.length === 1 && (state.report.runs[0].ranks || { data_s: [] }).data_s.length > 1)
		return; /* there is a bar for each rank */
	const rows = state.report.runs.map(run => ({ name: run.name, parts: meanParts(run) })).filter(row => row.parts);

	if (rows.length)
		bars(grid, 'Time of a step, mean of all ranks', STEP_NOTE, { rows, show: seconds });
}

const RANKS_SHOWN = 64;
const rankName = (ranks, i) => ranks.hosts[i] ? `${i} · ${ranks.hosts[i]}` : String(i);

/* Ranks with more time of their own make others wait. */
function addRanks(grid, run) {
	const { ranks } = run;

	if (!ranks || !ranks.own_s || ranks.data_s.length < 2)
		return;
	const own = ranks.data_s.map((value, i) => value + ranks.compute_s[i]);
	const usual = median(own), step = median(ranks.step_s), slowest = own.indexOf(Math.max(...own));
	const share = (own[slowest] - usual) / step, all = own.map((value, i) => i);
	const shown = all.length > RANKS_SHOWN ? all.sort((a, b) => own[b] - own[a]).slice(0, RANKS_SHOWN).sort((a, b) => a - b) : all;
	const note = share > 0.05 && own[slowest] - usual > 1e-3 ? `Straggler: rank ${rankName(ranks, slowest)} needs ${seconds(own[slowest] - usual)} more than the median rank for data and computation, ${percent(+share.toFixed(2))} of a step.`
		: 'No stragglers: data and computation take every rank as long as the median rank, within 5 % of a step or 1 ms.';
	const waits = ' Exposed communication includes waiting for others; the thin bars are communication hidden behind computation.';

	bars(grid, 'Time of a step, by rank', note + waits + (shown.length < own.length ? ` Shown are the ${RANKS_SHOWN} slowest of ${own.length} ranks.` : ''), {
		show: seconds, rows: shown.map(i => ({ name: rankName(ranks, i), parts: parts({ data: ranks.data_s[i],
			compute: ranks.compute_s[i], comm: ranks.comm_s[i], exposed: ranks.exposed_comm_s[i], step: ranks.step_s[i] }) })) });
	addDelays(grid, ranks, step, shown);
}

/* Delays by period show ranks that were slow for a while. */
function addDelays(grid, ranks, step, shown) {
	const periods = ranks.own_s, usual = periods.map(median);
	const delay = shown.map(rank => periods.map((period, i) => period[rank] === null ? null : Math.max(0, period[rank] - usual[i])));

	if (periods.length < 3 || !delay.some(row => row.some(value => value > step * 0.2)))
		return;
	cells(grid, 'Delay by rank, over time', `Additional time for data and computation against the median rank; full colour: ${seconds(step)}, a whole step, or more. Time runs to the right, to ${seconds(ranks.until_s[periods.length - 1])}.`, {
		rows: shown.map(i => rankName(ranks, i)), columns: periods.map((period, i) => seconds(ranks.until_s[i])), values: delay,
		level: value => Math.min(1, value / step), colour: 'c1', describe: (row, column, value) =>
			['Rank ' + rankName(ranks, shown[row]), [{ name: 'until ' + seconds(ranks.until_s[column]), colour: 'c1', value: '+' + seconds(value) }]] });
}

function addPrediction(grid, run) {
	const { plan } = run;

	if (!plan)
		return;
	const rows = plan.candidates.filter(candidate => candidate.name !== plan.name && candidate.step_s).map(candidate =>
		({ name: candidate.name, parts: [{ name: 'predicted', fill: 'c5', value: candidate.step_s }] }));
	const chosen = plan.predicted_s || (plan.candidates.find(candidate => candidate.name === plan.name) || {}).step_s;

	if (chosen)
		rows.unshift({ name: 'chosen, predicted', parts: [{ name: 'predicted', fill: 'c0', value: chosen }] });
	if (plan.measured_s)
		rows.unshift({ name: 'chosen, measured', parts: [{ name: 'measured', fill: 'c2', value: plan.measured_s }] });
	if (rows.length)
		bars(grid, 'Predicted and measured step', `Chosen plan: ${plan.name}. Measured: median step. The others are predictions of the planner, some only for comparison.`, { rows, show: seconds });
}

/* A letter for the group of each host in each phase; '·' where the ranks of a host are in several. */
function groupLetters(run) {
	const { network, plan, ranks } = run, names = network.hosts;

	if (!plan || !plan.phases || !ranks || network.together > 1 || plan.phases.every(phase => phase.groups.length < 2))
		return [];
	return plan.phases.map(phase => {
		const letters = new Map(); /* by group, in the order of the hosts */
		const groupsOf = host => phase.groups.filter(group => group.some(rank => ranks.hosts[rank] === host));
		const letter = group => letters.get(group) || letters.set(group, String.fromCharCode(65 + letters.size % 26)).get(group);

		return { name: `${phase.times}/${plan.period}`, texts: names.map(host =>
			groupsOf(host).length === 1 ? letter(groupsOf(host)[0]) : groupsOf(host).length ? '·' : '') };
	});
}

function addNetwork(grid, run) {
	const { network } = run, known = network ? network.bytes_per_s.flat().filter(value => value !== null) : [];

	if (!known.length)
		return;
	const low = Math.min(...known), high = Math.max(...known), letters = groupLetters(run);
	const unit = [1e9, 1e6, 1e3].find(size => 8 * high >= size) || 1, name = { 1e9: 'Gbit/s', 1e6: 'Mbit/s', 1e3: 'kbit/s', 1: 'bit/s' }[unit];
	const notes = [`Rows send, columns receive, in ${name}; darker is faster: ${low < high ? bits(low) + ' to ' : ''}${bits(high)}.`];

	if (network.together > 1)
		notes.push(`Each cell is the slowest link between ${network.together} hosts and ${network.together} others.`);
	if (letters.length)
		notes.push(`Hosts with the same letter average together, in as many of ${run.plan.period} steps as stands above.`);
	cells(grid, 'Network', notes.join(' '), { rows: network.hosts, columns: network.hosts, values: network.bytes_per_s, letters, square: true,
		level: value => high / low > 1.05 ? 0.1 + 0.9 * Math.log(value / low) / Math.log(high / low) : 0.5, colour: 'c0',
		show: value => short(8 * value / unit), describe: (row, column, value) =>
			[`${network.hosts[row]} to ${network.hosts[column]}`, [{ name: 'rate', colour: 'c0', value: bits(value) }]] });
}

function addTraffic(grid) {
	const rows = state.report.runs.filter(run => run.bytes_sent > 0).flatMap(run => {
		const name = state.report.runs.length > 1 ? run.name : 'sent', saved = run.payload_fp32 > run.payload_sent * 1.05;
		const parts = (payload, header, control) => [{ name: 'gradients and weights', fill: 'c0', value: payload },
			{ name: 'framing, encryption', fill: 'c4', value: header }, { name: 'control and preparation', fill: 'c5', value: control }];

		return [{ name, parts: parts(run.payload_sent, run.header_sent, run.control_sent) },
			...saved ? [{ name: 'uncompressed', parts: parts(run.payload_fp32, run.header_sent, run.control_sent) }] : []];
	});

	if (rows.length)
		bars(grid, 'Data sent by all ranks', 'Since the last start of the run.', { rows, show: bytes });
}

/* Ranks change when a run resumes elsewhere, or goes on without lost hosts. */
function addMembers(grid, run) {
	const starts = run.members || (run.ranks || { starts: [] }).starts;
	const columns = [['From step', start => whole(start.step)], ['Ranks', start => whole(start.ranks)],
		['Hosts', start => Array.isArray(start.hosts) ? start.hosts.map(host => `${host.host}:${host.ranks}`).join(', ') : whole(start.hosts)],
		...run.members ? [['Pause', start => start.pause_s ? seconds(start.pause_s) : ''],
			['Repeated steps', start => start.repeated_steps ? whole(start.repeated_steps) : ''], ['Reason', start => start.why || '']] : []];

	if (starts.length > 1)
		grid.append(element('figure', {}, element('h2', {}, 'Ranks and hosts'), element('div', { class: 'wide' }, element('table', {},
			element('tr', {}, ...columns.map(([name]) => element('th', {}, name))),
			...starts.map(start => element('tr', {}, ...columns.map(([, text]) => element('td', {}, text(start)))))))));
}

/* Choices that hold for all curves. */
function addChoices(parent) {
	const choices = element('fieldset', {}, ...Object.entries(AXES).map(([name, axis]) => {
		const input = element('input', { type: 'radio', name: 'axis', value: name });

		input.checked = state.axis === name;
		input.onchange = () => { state.axis = name; draw(); };
		return element('label', {}, input, ' ' + (name === 'sent' ? 'Data sent' : axis.label));
	}));
	const log = element('input', { type: 'checkbox' });

	log.checked = state.log;
	log.onchange = () => { state.log = log.checked; draw(); };
	choices.append(element('label', {}, log, ' Logarithmic loss'));
	parent.append(choices);
}

/* Section of a run, which can be closed. */
function runSection(parent, name, open) {
	const grid = element('div', { class: 'charts' }), part = element('details', {}, element('summary', {}, name), grid);

	part.open = state.open.has(name) ? state.open.get(name) : open;
	part.ontoggle = () => { state.open.set(name, part.open); redraw(); };
	parent.append(part);
	return grid;
}

function section(parent, title) {
	const grid = element('div', { class: 'charts' });

	if (title)
		parent.append(element('h2', {}, title));
	parent.append(grid);
	return grid;
}

function redraw() {
	document.querySelectorAll('figure').forEach(box => box.redraw && box.redraw());
}

function draw() {
	const { runs } = state.report, charts = document.getElementById('charts'), focus = document.activeElement && document.activeElement.value;

	charts.replaceChildren();
	for (const axis of Object.values(AXES))
		axis.end = Math.max(0, ...runs.flatMap(run => [run.steps, run.evals]).flatMap(series => (series[axis.key] || []).slice(-1)));
	if (runs.some(run => run.steps.step)) {
		addChoices(charts);
		const grid = section(charts);

		addCurves(grid, `${splitOf(runs)} accuracy`, 'evals', 'accuracy', { show: percent });
		addCurves(grid, `${splitOf(runs)} R²`, 'evals', 'r2', { show: short });
		addLoss(grid);
		addRace(grid);
		if (runs.length === 1)
			addClasses(grid, runs[0]);
	}
	const grids = [section(charts, 'Time and network')];

	addMeans(grids[0]);
	for (const run of runs) {
		const grid = runs.length > 1 ? runSection(charts, run.name, runs.length < 4) : grids[0];

		addRanks(grid, run);
		addNetwork(grid, run);
		addPrediction(grid, run);
		addMembers(grid, run);
		grids.push(grid);
	}
	addTraffic(grids[0]);
	const more = section(charts, 'Course of the training');

	addCurves(more, 'Samples per second', 'steps', 'samples_per_s', { show: count });
	addCurves(more, 'Norm of the gradient', 'steps', 'gradient_norm', { show: short, log: true });
	if (runs.some(run => new Set(run.steps.lr).size > 1))
		addCurves(more, 'Learning rate', 'steps', 'lr', { show: short });
	addCurves(more, 'Distance between the weights of ranks', 'steps', 'consensus_distance', { show: short });
	addCurves(more, 'Staleness of updates', 'steps', 'staleness', { show: short });
	addCurves(more, 'Privacy loss, epsilon', 'steps', 'epsilon_spent', { show: short });
	for (const grid of new Set([...grids, more]))
		if (!grid.children.length) {
			grid.previousSibling.remove();
			(grid.parentElement === charts ? grid : grid.parentElement).remove();
		}
	redraw();
	if (focus)
		(charts.querySelector(`input[value="${CSS.escape(focus)}"]`) || charts).focus();
}

/* Key figures stand in the page already, for readers without JavaScript. */
function refreshFigures() {
	const { runs } = state.report;

	runs[0].figures.forEach((pair, f) => {
		const none = runs.every(run => !run.figures[f][1]);

		for (const cell of document.querySelectorAll(`[data-figure="${f}"]`)) {
			cell.hidden = none;
			if (cell.dataset.run)
				cell.textContent = runs[cell.dataset.run].figures[f][1];
		}
	});
}

async function ask() {
	const when = document.getElementById('when');

	try {
		const answer = await fetch('figures', { cache: 'no-store' });

		if (!answer.ok)
			throw new Error(answer.statusText);
		state.report = await answer.json();
		refreshFigures();
		if (!document.querySelector('svg:hover'))
			draw();
		when.textContent = `Live, as of ${new Date().toLocaleTimeString()}.`;
	} catch {
		when.textContent = 'The server has ended; these are the last figures that it sent.';
		return;
	}
	if (state.report.runs.some(run => run.live))
		setTimeout(ask, 2000);
	else
		when.textContent = 'All runs have ended.';
}

let width = innerWidth;

draw();
addEventListener('resize', () => {
	if (width !== innerWidth)
		redraw();
	width = innerWidth;
});
if (state.report.serves)
	setTimeout(ask, 1000);
