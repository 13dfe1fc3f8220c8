
/* The network of a run as a tree of racks and hosts, with one column per rank and the groups that average below it. */

const TOPOLOGY = { ranks: 256, level: 62, box: 22, letter: 6.8 }; /* most columns; sizes in pixels */

function shape(parent, name, attributes, text) {
	const made = document.createElementNS('http://www.w3.org/2000/svg', name);

	for (const [key, value] of Object.entries(attributes))
		made.setAttribute(key, value);
	if (text !== undefined)
		made.textContent = text;
	parent.append(made);
	return made;
}

/* A copy with the styles of this page as attributes. */
function svgUrl(svg) {
	const copy = svg.cloneNode(true), parts = copy.querySelectorAll('*');

	svg.querySelectorAll('*').forEach((part, i) => {
		for (const key of ['fill', 'fill-opacity', 'stroke', 'stroke-width', 'paint-order', 'font-family', 'font-size', 'font-weight', 'text-anchor'])
			parts[i].setAttribute(key, getComputedStyle(part).getPropertyValue(key));
	});
	copy.style.background = paint('card');
	return 'data:image/svg+xml,' + encodeURIComponent(new XMLSerializer().serializeToString(copy));
}

/* Hosts { name, up, down, ranks }. Runs without link data have only names; runs of early releases have no ranks. */
function hostsOf(run) {
	const placed = run.ranks ? run.ranks.hosts : [];
	const hosts = run.topology ? run.topology.hosts : [...new Set(placed)].map(name => ({ name }));
	const onePerHost = !placed.length && run.world === hosts.length;

	return hosts.map((host, i) => ({ ...host, members: [i],
		ranks: onePerHost ? [i] : placed.flatMap((name, rank) => name === host.name ? [rank] : []) }));
}

/* Nests racks and hosts by their members. Shared links outside the tree go to `root.others`. */
function buildTree(hosts, racks) {
	const root = { members: hosts.map((host, i) => i), children: [], others: racks.filter(rack => !rack.in_tree) };
	const insert = (parent, node) => {
		const next = parent.children.find(child => child.children && child.members.includes(node.members[0]));

		if (next)
			return insert(next, node);
		parent.children.push(node);
		node.parent = parent;
		parent.children.sort((a, b) => a.members[0] - b.members[0]);
	};

	racks.filter(rack => rack.in_tree).sort((a, b) => b.members.length - a.members.length).forEach(rack => insert(root, { ...rack, children: [] }));
	hosts.forEach(host => insert(root, host));
	return root;
}

/* Sets the columns `from` and `to` of each node, and its `height` above the hosts. Returns the next free column. */
function placeTree(node, from) {
	node.from = from;
	node.to = node.children ? node.children.reduce((next, child) => placeTree(child, next), from) : from + Math.max(1, node.ranks.length);
	node.height = node.children ? 1 + Math.max(...node.children.map(child => child.height)) : 0;
	return node.to;
}

/* At most four characters, such as 956M or 9.6G. */
const compactRate = rate => count(8 * rate, /\./.test(count(8 * rate)) ? 2 : 3);

/* One line of text, or two if the directions differ by more than a tenth. */
function rateLabels({ up, down }, show) {
	if (up && down && Math.max(up, down) < 1.1 * Math.min(up, down))
		return [show(Math.min(up, down))];
	return [up && '↑' + show(up), down && '↓' + show(down)].filter(Boolean);
}

/* Draws a node, the links to its children, and the children. */
function drawNode(svg, node, view) {
	const { box, letter } = TOPOLOGY, x = view.centre(node), y = view.top(node), room = (node.to - node.from) * view.column;
	const name = node.name || (node.parent ? plural(node.members.length, 'host') : 'network');
	const upright = !node.children && view.hostHeight > box, height = upright ? view.hostHeight : box;
	const width = Math.min(room - 4, Math.max(64, upright ? 0 : name.length * letter + 20) + (node.children ? 0 : room - view.column));
	const letters = Math.max(2, Math.floor((upright ? height : width) / letter));

	for (const child of node.children || []) {
		const at = view.centre(child), bus = y + box + 12;
		const kind = child.children && (child.up || child.down) ? 'uplink' : Math.min(child.up || Infinity, child.down || Infinity) < view.slow ? 'slow' : 'nic';
		const narrow = (child.to - child.from) * view.column < 84;

		shape(svg, 'path', { d: `M${x} ${y + box}V${bus}H${at}`, class: 'wire' });
		shape(svg, 'path', { d: `M${at} ${bus}V${view.top(child)}`, class: 'wire ' + kind });
		rateLabels(child, narrow ? compactRate : bits).reverse().forEach((text, i) =>
			shape(svg, 'text', { x: at + (narrow ? 0 : 6), y: view.top(child) - 6 - 12 * i, class: `rate ${kind}${narrow ? ' middle halo' : ''}` }, text));
		drawNode(svg, child, view);
	}
	const group = shape(svg, 'g', { class: node.children ? node.parent ? 'rack' : 'core' : 'host' });

	shape(group, 'title', {}, [name, ...rateLabels(node, bits)].join(' '));
	shape(group, 'rect', { x: x - width / 2, y, width, height, rx: 5 });
	shape(group, 'text', { class: 'middle', transform: upright ? `translate(${x + 4} ${y + height / 2}) rotate(-90)` : `translate(${x} ${y + 15})` },
		name.length > letters ? '…' + name.slice(1 - letters) : name);
}

function phaseTitle({ steps }, period) {
	if (steps.length === period)
		return 'Every step';
	return steps.length > 6 ? `${steps.length} of every ${period} steps` : `Step${steps.length > 1 ? 's' : ''} ${steps.join(', ')} of every ${period}`;
}

/* Draws each group as a line through its ranks, in the first lane that has room. Returns the y below. */
function drawPhase(svg, phase, title, y, view) {
	const groups = phase.groups.filter(group => group.length > 1), ends = [];
	const crosses = group => new Set(group.map(rank => view.seats[rank].rack)).size > 1;
	const sizes = [...new Set(groups.map(group => group.length))].sort((a, b) => a - b), crossing = groups.filter(crosses).length;
	const summary = groups.length ? `${plural(groups.length, 'group')} of ${sizes.join(' or ')}` : 'no averaging';
	const placed = groups.map(group => ({ group, xs: group.map(rank => view.seats[rank].x).sort((a, b) => a - b) }))
		.sort((a, b) => a.xs[0] - b.xs[0]).map(item => {
			const free = ends.findIndex(end => end < item.xs[0]), lane = free < 0 ? ends.length : free;

			ends[lane] = item.xs[item.xs.length - 1];
			return { ...item, lane };
		});
	const gap = ends.length > 8 ? 7 : 11, heading = shape(svg, 'text', { x: 0, y: y + 16, class: 'halo' });

	shape(heading, 'tspan', { class: 'strong' }, title);
	shape(heading, 'tspan', { class: 'quiet' }, `: ${summary}${crossing ? `, ${crossing < groups.length ? crossing + ' of them ' : ''}across racks` : ''}`);
	for (const { group, xs, lane } of placed) {
		const drawn = shape(svg, 'g', { class: crosses(group) ? 'group across' : 'group' }), at = y + 30 + lane * gap;

		shape(drawn, 'title', {}, 'ranks ' + group.join(', '));
		shape(drawn, 'path', { d: `M${xs[0]} ${at}H${xs[xs.length - 1]}` });
		xs.forEach(x => shape(drawn, 'circle', { cx: x, cy: at, r: gap > 7 ? 4 : 3 }));
	}
	return y + 30 + ends.length * gap;
}

function drawTopology(svg, root, hosts, schedule, width) {
	const { level, box, letter } = TOPOLOGY, columns = root.to, column = Math.max(33, Math.floor(width / columns));
	const tight = hosts.filter(host => host.name.length * letter > (host.to - host.from) * column - 6);
	const view = { column, seats: [], slow: 0.5 * median(hosts.map(host => host.up || null)),
		hostHeight: Math.max(box, ...tight.map(host => 12 + letter * Math.min(20, host.name.length))),
		centre: node => (node.from + node.to) / 2 * column, top: node => 1 + (root.height - node.height) * level };
	const guides = shape(svg, 'g', {}), ranksAt = root.height * level + view.hostHeight + 16;
	let y = ranksAt + 8;

	drawNode(svg, root, view);
	for (const host of hosts)
		host.ranks.forEach((rank, i) => {
			view.seats[rank] = { x: (host.from + i + 0.5) * column, rack: host.parent.height > 1 ? host : host.parent };
			shape(svg, 'text', { x: view.seats[rank].x, y: ranksAt, class: 'middle quiet' }, column >= 60 ? 'rank ' + rank : rank);
		});
	for (const phase of schedule ? schedule.phases : [])
		y = drawPhase(svg, phase, schedule.hierarchical ? 'Hierarchical allreduce' : phaseTitle(phase, schedule.period), y, view);
	if (schedule)
		view.seats.forEach(({ x }) => shape(guides, 'path', { d: `M${x} ${ranksAt + 6}V${y}`, class: 'guide' }));
	svg.setAttribute('width', Math.ceil(Math.max(column * columns, svg.getBBox().width + svg.getBBox().x)));
	svg.setAttribute('height', y + 2);
}

function topologyNote(run, root, schedule, svg) {
	const racks = root.height > 1, drawn = schedule ? schedule.phases.reduce((sum, phase) => sum + phase.steps.length, 0) : 0;

	return [racks && 'Thick orange links are uplinks, shared by all hosts below them.',
		svg.querySelector('.slow') && 'Red links have less than half the rate of the median host.',
		run.topology ? 'Rates are payload bits per second.' : 'No link rates are available for this run.',
		/[↑↓]/.test(svg.textContent) && '↑ is outgoing traffic and ↓ is incoming.',
		schedule && (schedule.hierarchical ? 'Connected dots are ranks that reduce together first; the results are then combined across groups.'
			: 'Connected dots are ranks that average together.'),
		schedule && racks && 'Blue groups stay within a rack; orange groups use an uplink.',
		schedule && drawn < schedule.period && `${schedule.period - drawn} more steps of the cycle are not shown.`,
		schedule && schedule.adapts && 'These are the groups of the latest plan; they can change during the run if link rates change.',
		...root.others.map(rack => `Also shared by ${rack.members.map(i => run.topology.hosts[i].name).join(', ')}: ${rateLabels(rack, bits).join(' ')}.`),
	].filter(Boolean).join(' ');
}

function addTopology(parent, run) {
	const hosts = hostsOf(run), ranks = hosts.reduce((sum, host) => sum + host.ranks.length, 0);
	const schedule = run.schedule && run.schedule.world === ranks && ranks > 1 ? run.schedule : null;

	if (!hosts.length || (!schedule && (hosts.length < 2 || !run.topology)) || Math.max(ranks, hosts.length) > TOPOLOGY.ranks)
		return;
	const root = buildTree(hosts, run.topology ? run.topology.racks : []), scroller = element('div', { class: 'scroll' });
	const title = schedule ? 'Topology and synchronisation groups' : 'Topology';

	placeTree(root, 0);
	const box = figure(parent, title, '', scroller);
	const svg = shape(scroller, 'svg', { role: 'img', 'aria-label': title });

	box.className = 'full';
	drawTopology(svg, root, hosts, schedule, Math.min(scroller.clientWidth || 640, Math.max(360, root.to * 180)));
	box.append(element('figcaption', {}, topologyNote(run, root, schedule, svg)));
	addDownload(box, 'SVG', () => svgUrl(svg));
}
