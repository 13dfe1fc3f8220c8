
/* The figures of a simulation. */

const policies = JSON.parse(document.getElementById('report').textContent);
const days = { label: 'Day', show: short };

const lines = (key, x) => policies.map((policy, i) =>
	({ name: policy.name, ...look(i), x: policy[key].map((value, n) => x(policy, n)), y: policy[key] }));
const overTime = key => lines(key, (policy, n) => (n + 0.5) * policy.point_s / 86400);
const overJobs = key => lines(key, (policy, n) => 100 * n / (policy[key].length - 1));

render(container => {
	const grid = element('div', { class: 'charts' });

	container.append(grid);
	bars(grid, 'Mean job completion time', 'From submission to completion.', { show: seconds, rows: policies.map(policy =>
		({ name: policy.name, parts: [{ name: 'queued', colour: 'c1', value: policy.queued_s },
			{ name: 'training', colour: 'c0', value: policy.completion_s - policy.queued_s }] })) });
	curves(grid, 'Job completion time by percentile', '',
		{ lines: overJobs('completion'), log: true, show: seconds, axis: { label: 'Percentile', show: short } });
	curves(grid, 'Queued jobs', '', { lines: overTime('waiting'), axis: days, show: count });
	curves(grid, 'Slots in use', '', { lines: overTime('busy'), axis: days, show: count });
});
