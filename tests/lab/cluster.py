"""A virtual cluster: network namespaces joined by bridges, with an OpenSSH server in each host."""

import concurrent.futures
import os
import pathlib
import re
import shlex
import shutil
import signal
import socket
import subprocess
import time
import zlib

import yaml

import paths
import processes
from topology import LabError, Topology

NETNS = pathlib.Path("/run/netns")
UNPACKED = pathlib.Path(__file__).resolve().parents[2] / "build/daemons/root/usr"  # by tests/deps
USR = UNPACKED if (UNPACKED / "sbin/sshd").exists() else pathlib.Path("/usr")
DAEMONS = "/run/daemons"  # USR within a host, whose mounts may hide the repository
SSHD = f"{DAEMONS}/sbin/sshd"
READY_S = 60  # how long the ssh servers may take to answer
# Larger labs have static ARP entries. All namespaces share one table of 1,024 dynamic entries, and this machine would
# have to deliver each host's broadcast for each peer to every host.
ARP_HOSTS = 24
MARK = ".dstrain-owned-lab"
KILL_S = 60  # how long killed processes may take to vanish
PACKAGES = {"ip": "iproute2", "tc": "iproute2", "unshare": "util-linux", "nsenter": "util-linux",
            "ssh-keygen": "openssh-client"}

# What a host does when it starts: $1 is its name, $2 its state directory, $3 is USR. Each path below is mounted from
# the state directory, so that hosts share no file they could write by accident. -c: the mounts hide the very directory
# they come from, and only a relative path still reaches it. The directories in LAB_SHARED stay visible.
BOOT = """
set -e
hostname "$1"
cd "$2"
mount -t tmpfs -o mode=755 run /run
mkdir /run/sshd /run/daemons
mount --bind "$3" /run/daemons
IFS=:
for shared in $LAB_SHARED; do mount --bind -o X-mount.mkdir "$shared" "/run/shared$shared"; done
mount -c --bind home /root
mount -c --bind tmp /tmp
for shared in $LAB_SHARED; do mount --bind -o X-mount.mkdir "/run/shared$shared" "$shared"; done
mount -c --bind ssh /etc/ssh
[ ! -e /etc/hosts ] || mount -c --bind hosts /etc/hosts
mount -c --bind passwd /etc/passwd
mount -c --bind shadow /etc/shadow
mount -t tmpfs -o mode=1777 shm /dev/shm
cd /root
exec """ + SSHD + " -D -e\n"

# OpenSSH prefers the sntrup761 key exchange, which takes most of the CPU time of a login.
SSHD_CONFIG = """HostKey /etc/ssh/ssh_host_ed25519_key
KexAlgorithms -sntrup*
PermitRootLogin prohibit-password
PasswordAuthentication no
KbdInteractiveAuthentication no
PidFile none
UsePAM no
UseDNS no
PrintMotd no
PrintLastLog no
Subsystem sftp internal-sftp
""" + "".join(f"Sshd{name.title()}Path {DAEMONS}/lib/openssh/sshd-{name}\n"  # in recent versions of OpenSSH
              for name in ("session", "auth") if (USR / f"lib/openssh/sshd-{name}").exists())
if (USR / "lib/openssh/sshd-session").exists():
    SSHD_CONFIG += "PerSourcePenalties no\n"  # tests fail to log in on purpose
SSHD_USER = "sshd:*:65533:65534::/run/sshd:/usr/sbin/nologin\n"  # for privilege separation

# NAT within the host: its public address is on no interface, and all such hosts have the same private one.
PRIVATE = "192.168.1.10"
NAT_RULES = """table ip lab {{
chain inbound {{ type nat hook prerouting priority -100; {inbound} }}
chain outbound {{ type nat hook postrouting priority 100; oif eth0 snat to {public}; }}
}}"""
MAPPED_PORTS = range(29500, 29504)  # the ports that `nat: mapped` forwards under other numbers


def call(*argv, text=None):
    """Run a command, with text on its standard input; return its output, or raise with its first complaint."""
    done = subprocess.run(argv, input=text or "", capture_output=True, text=True, check=False)
    if done.returncode != 0:
        reason = (done.stderr.strip() or f"exit status {done.returncode}").splitlines()[0]
        raise LabError(f"{shlex.join(argv)}: {reason}")
    return done.stdout


def bytes_per_ms(rate: str) -> float:
    return int(rate[:-4]) * {"k": 1e3, "m": 1e6, "g": 1e9}[rate[-4]] / 8 / 1000


def parallel(function, items):
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        list(pool.map(function, items))


def greets(address):
    try:
        with socket.create_connection((address, 22), timeout=3) as connection:
            return connection.recv(4) == b"SSH-"
    except OSError:
        return False


def root_directory():
    return pathlib.Path(os.environ.get("LAB_DIR") or
                        os.path.join(os.environ.get("XDG_RUNTIME_DIR") or "/tmp", "dstrain-lab")).resolve()


class Cluster:
    """A lab, by its name: a state directory and the namespaces that carry its prefix."""

    def __init__(self, name):
        if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9_-]{0,40}", name):
            raise LabError(f"'{name}' is not a lab name (letters, digits, - and _)")
        self.name = name
        self.dir = root_directory() / name
        # Labs of one name in different state directories are different labs; names have no dot.
        self.prefix = f"{name}.{zlib.crc32(bytes(self.dir)):08x}."
        self.topology = None

    def netns(self, host):
        return self.prefix + host

    def namespaces(self):
        return sorted(path.name for path in NETNS.glob(self.prefix + "*"))

    def exists(self):
        return self.dir.exists() or bool(self.namespaces())

    def load(self):
        if not (self.dir / "hosts.yaml").exists():
            raise LabError(f"lab '{self.name}' is not up" +
                           (f"; remove what is left of it with: lab down {self.name}" if self.exists() else ""))
        self.topology = Topology(self.dir / "topology.yaml")
        return self

    def address(self, host):
        if host == "ctl":
            return self.topology.network[255 * 256 + 1]
        return self.topology.network[list(self.topology.hosts).index(host) + 1]

    def number(self, host: str) -> int:
        """The last byte of a host's MAC address."""
        return 255 if host == "ctl" else list(self.topology.hosts).index(host) + 1

    def end(self, link, way):
        """The namespace and interface through which packets leave for one direction of a link."""
        if link in self.topology.racks:
            return self.netns("sw"), f"{link}.{way}"
        return (self.netns(link), "eth0") if way == "up" else (self.netns("sw"), link)

    def up(self, topology_path):
        for program, package in PACKAGES.items():
            if not shutil.which(program):
                raise LabError(f"'{program}' is missing (Debian: {package})")
        if not (USR / "sbin/sshd").exists():
            raise LabError("'sshd' is missing; run tests/deps lab")
        self.topology = Topology(topology_path)
        if self.topology.nat and not shutil.which("nft"):
            raise LabError("'nft' is missing (Debian: nftables)")
        if self.exists():
            raise LabError(f"lab '{self.name}' is already up; take it down with: lab down {self.name}")
        self.dir.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        if self.dir.parent.stat().st_uid != os.geteuid():
            raise LabError(f"{self.dir.parent} belongs to another user")
        self.dir.mkdir(mode=0o700)
        (self.dir / MARK).touch()
        os.umask(0o022)  # sshd refuses a home that others may write to
        try:
            shutil.copy(topology_path, self.dir / "topology.yaml")
            self.make_network()
            self.make_keys()
            self.start_hosts()
            self.write_client_files()
        except BaseException:
            for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
                signal.signal(number, signal.SIG_IGN)
            self.down()
            raise

    def make_network(self):
        topology, hosts = self.topology, ["ctl", *self.topology.hosts]
        call("ip", "-batch", "-", text="".join(f"netns add {self.netns(host)}\n" for host in ["sw", *hosts]))
        switch = [f"link add name {bridge} up type bridge" for bridge in ["core", *topology.racks]]
        for rack, parent in topology.racks.items():
            switch += [f"link add name {rack}.up up master {rack} type veth peer name {rack}.down",
                       f"link set dev {rack}.down up master {parent}"]
        impaired = any(map(any, topology.impairments.values()))
        for host in hosts:
            bridge, namespace, number = topology.hosts.get(host, "core"), self.netns(host), self.number(host)
            switch += paths.cable(host, bridge, namespace, number) if impaired else [
                f"link add name {host} up master {bridge} type veth peer name eth0 address {paths.mac(number)} "
                f"netns {namespace}"]
        call("ip", "-n", self.netns("sw"), "-batch", "-", text="\n".join(switch))
        if impaired:
            self.impair(hosts)
        parallel(self.make_nic, hosts)
        parallel(lambda link: [self.shape(link, way, rate) for way, rate in topology.rates[link].items() if rate],
                 topology.rates)

    def impair(self, hosts: list) -> None:
        table = {to: {self.number(sender): self.topology.path(sender, to) for sender in hosts if sender != to}
                 for to in hosts}
        netem = paths.impair(call, self.netns("sw"), table, self.dir)
        # netem would lose all segments of an offloaded packet together.
        single = netem and any(link.loss for link in self.topology.impairments.values())
        parallel(lambda host: self.size_packets(host, single), hosts)

    def size_packets(self, host: str, single: bool) -> None:
        """Let every connection offload a millisecond of the NIC's rate at once, as a single one would.

        TCP sends small packets on slow, long connections, and the CPUs would limit the lab."""
        rate = self.topology.rates[host].get("up")
        size = min(max(0.9 * bytes_per_ms(rate), 4000), 65536) if rate else 65536
        limit = "gso_max_segs 1" if single else f"gso_max_size {size:.0f}"
        call("ip", "netns", "exec", self.netns(host), "sh", "-c",
             f"ip link set eth0 {limit} && {{ echo 31 >/proc/sys/net/ipv4/tcp_tso_rtt_log || true; }}")

    def public_ports(self, host: str) -> dict[int, int]:
        """As a provider of containers assigns them: in no useful order, and different on each host."""
        if self.topology.nat.get(host) != "mapped":
            return {}
        return {port: 40000 + 10 * self.number(host) - 2 * i for i, port in enumerate(MAPPED_PORTS)}

    def inbound_rules(self, host: str) -> str:
        to_host = f"ip daddr {self.address(host)}"
        if self.topology.nat[host] == "forward":
            return f"{to_host} dnat to {PRIVATE};"
        return " ".join(f"{to_host} tcp dport {public} dnat to {PRIVATE}:{port};"
                        for port, public in {22: 22, **self.public_ports(host)}.items())

    def make_nic(self, host):
        network, nat = self.topology.network, self.topology.nat
        address = f"{PRIVATE}/24" if host in nat else f"{self.address(host)}/{network.prefixlen}"
        commands = ["link set lo up", "link set eth0 up", f"address add {address} brd + dev eth0"]
        static = ["ctl", *self.topology.hosts] if len(self.topology.hosts) > ARP_HOSTS else nat
        commands += [f"neigh add {self.address(other)} lladdr {paths.mac(self.number(other))} dev eth0"
                     for other in static if other != host]
        if host in nat:
            commands += [f"route add {network} dev eth0"]
            call("ip", "netns", "exec", self.netns(host), "nft", "-f", "-", text=NAT_RULES.format(
                public=self.address(host), inbound=self.inbound_rules(host)))
        if os.environ.get("LAB_CONGESTION"):
            commands += [f"route replace {network} dev eth0 congctl lock {os.environ['LAB_CONGESTION']}"]
        call("ip", "-n", self.netns(host), "-batch", "-", text="\n".join(commands))

    def shape(self, link, way, rate):
        namespace, interface = self.end(link, way)
        queue = "noqueue"
        if rate:
            # A millisecond's worth, so that even a short message meets the rate.
            burst = max(bytes_per_ms(rate), 32 * 1024)
            depth = "50ms" if interface == "eth0" else os.environ.get("LAB_QUEUE", "50ms")
            queue = f"tbf rate {rate} burst {burst:.0f} latency {depth}"
        call("tc", "-n", namespace, *f"qdisc replace dev {interface} root {queue}".split())

    def make_keys(self):
        # sshd takes no shorter RSA keys. Longer ones take a third of a second.
        keys = [(self.dir / "id_rsa", "rsa", "1024"), (self.dir / "id_ed25519", "ed25519", "256")]
        for host in self.topology.hosts:
            ssh = self.dir / "hosts" / host / "ssh"
            ssh.mkdir(parents=True)
            keys.append((ssh / "ssh_host_ed25519_key", "ed25519", "256"))
        parallel(lambda key: call("ssh-keygen", "-q", "-N", "", "-C", f"lab {self.name}",
                                  "-f", str(key[0]), "-t", key[1], "-b", key[2]), keys)

    def host_key(self, host):
        words = (self.dir / "hosts" / host / "ssh/ssh_host_ed25519_key.pub").read_text().split()
        return " ".join(words[:2])

    def start_hosts(self):
        """Start every host and return once all of them greet the user's side."""
        waiting = {host: self.start_host(host) for host in self.topology.hosts}
        deadline = time.monotonic() + READY_S
        with processes.netns(NETNS / self.netns("ctl")):
            while waiting:
                for host, server in waiting.items():
                    if server.poll() is not None:
                        log = (self.dir / "hosts" / host / "sshd.log").read_text().splitlines()
                        raise LabError(f"{host}: did not start: {log[-1] if log else 'no message'}")
                with concurrent.futures.ThreadPoolExecutor(16) as pool:  # new threads inherit the namespace
                    ready = pool.map(greets, [str(self.address(host)) for host in waiting])
                waiting = {host: waiting[host] for host, greeted in zip(waiting, ready) if not greeted}
                if time.monotonic() > deadline:
                    raise LabError(f"{', '.join(waiting)}: no answer from sshd in {READY_S} s")
                time.sleep(0.01)

    def start_host(self, host):
        place = self.dir / "hosts" / host
        if self.number(host) == 2 and os.environ.get("LAB_TMPFS") != "0" and not (place / "home").exists():
            # Another file system lists directories in another order.
            call("mount", "-t", "tmpfs", "-o", "mode=755,X-mount.mkdir", "home", str(place / "home"))
        files = {"ssh/sshd_config": SSHD_CONFIG + os.environ.get("LAB_SSHD", "") + "\n",
                 "shadow": "root:*:19000:0:99999:7:::\n",  # sshd refuses a locked root, which some systems have
                 "passwd": pathlib.Path("/etc/passwd").read_text() + SSHD_USER,
                 "hosts": self.etc_hosts(host),
                 "home/.ssh/authorized_keys":
                     (self.dir / "id_ed25519.pub").read_text() + (self.dir / "id_rsa.pub").read_text()}
        files.update({f"home/{path}": text for path, text in self.topology.home_files.get(host, {}).items()})
        for path, text in files.items():
            (place / path).parent.mkdir(mode=0o700, parents=True, exist_ok=True)
            (place / path).write_text(text)
        (place / "tmp").mkdir()
        (place / "tmp").chmod(0o1777)
        with open(place / "sshd.log", "w", encoding="utf-8") as log:
            server = subprocess.Popen(
                ["ip", "netns", "exec", self.netns(host), "unshare", "--mount", "--uts", "--ipc", "--pid", "--fork",
                 "--kill-child", "--mount-proc", "sh", "-c", BOOT, "sh", host, place, USR],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        (place / "pid").write_text(f"{server.pid} {processes.start_time(server.pid)}\n")
        return server

    def etc_hosts(self, host):
        """As Debian's installer writes it: the host's own name is a loopback address, the trap that it is."""
        others = "".join(f"{self.address(other)} {other}\n" for other in self.topology.hosts if other != host)
        return f"127.0.0.1 localhost\n127.0.1.1 {host}\n{others}"

    def write_client_files(self):
        topology = self.topology
        known_hosts = [f"{self.address(host)},{host} {self.host_key(host)}\n" for host in topology.hosts]
        (self.dir / "known_hosts").write_text("".join(known_hosts))
        aliases = [f"Host {host}\n\tHostName {self.address(host)}\n" for host in topology.hosts]
        (self.dir / "ssh_config").write_text(
            "".join(aliases) + f"Host *\n\tUser root\n\tIdentityFile \"{self.dir}/id_ed25519\"\n\tIdentitiesOnly yes\n"
            f"\tUserKnownHostsFile \"{self.dir}/known_hosts\"\n\tGlobalKnownHostsFile /dev/null\n"
            "\tStrictHostKeyChecking yes\n\tBatchMode yes\n")
        slots = {host: {"slots": topology.slots[host]} if host in topology.slots else {} for host in topology.hosts}
        doc = {"network": str(topology.network), "user": "root", "identity": f"{self.dir}/id_ed25519",
               "known_hosts": f"{self.dir}/known_hosts",
               "hosts": {host: {"address": str(self.address(host)), **slots[host]} for host in topology.hosts}}
        if topology.nat:
            del doc["network"]
        for host in filter(self.public_ports, topology.hosts):
            doc["hosts"][host]["public_ports"] = self.public_ports(host)
        (self.dir / "ctl").write_text(self.netns("ctl") + "\n")
        # Written last: it says that the lab is ready.
        (self.dir / "hosts.yaml").write_text(yaml.safe_dump(doc, sort_keys=False, default_flow_style=None))

    def recorded(self, host):
        """The pid of the process that holds a host, or None when it has ended."""
        try:
            pid, start = (self.dir / "hosts" / host / "pid").read_text().split()
        except (OSError, ValueError):
            return None
        return int(pid) if processes.start_time(pid) == int(start) else None

    def down(self):
        if not self.exists():
            raise LabError(f"lab '{self.name}' is not up")
        if self.dir.exists() and any(self.dir.iterdir()) and not (self.dir / MARK).exists():
            raise LabError(f"{self.dir} was not created by lab; nothing was removed")
        ours = {processes.netns_id(NETNS / name) for name in self.namespaces()} - {None}
        if processes.netns_id("/proc/self/ns/net") in ours:
            raise LabError(f"lab '{self.name}' cannot be taken down from inside itself")
        for host in self.dir.glob("hosts/*"):
            pid = self.recorded(host.name)
            if pid:
                processes.kill(pid, lambda pid, host=host.name: self.recorded(host) == pid)
        deadline = time.monotonic() + KILL_S
        while left := processes.inside(ours):
            if time.monotonic() > deadline:
                raise LabError(f"processes {left} of lab '{self.name}' do not end")
            for pid in left:
                processes.kill(pid, lambda pid: processes.netns_id(f"/proc/{pid}/ns/net") in ours)
            time.sleep(0.005)
        call("ip", "-batch", "-", text="".join(f"netns delete {name}\n" for name in self.namespaces()))
        for home in filter(os.path.ismount, self.dir.glob("hosts/*/home")):
            call("umount", "--lazy", str(home))
        if self.dir.exists():
            shutil.rmtree(self.dir)
