#!/usr/bin/python3
"""lab - a cluster on one machine, made of Linux network namespaces: the command line. See README.md next to it."""

import argparse
import os
import pathlib
import shlex
import signal
import sys
import time

sys.dont_write_bytecode = True  # keeps the source tree clean
try:
    from cluster import Cluster, call, root_directory
    from topology import LabError, check_rate
except ImportError as missing:
    sys.exit(f"lab: {missing} (Debian: python3-yaml)")

HERE = pathlib.Path(__file__).resolve().parent


def labs_up():
    return sorted(path.name for path in root_directory().glob("*") if path.is_dir())


def chosen(args):
    """The lab a command speaks of: --name, else LAB_NAME, else the only one there is."""
    name = args.name or os.environ.get("LAB_NAME")
    if name:
        return Cluster(name)
    if len(labs_up()) != 1:
        raise LabError(f"several labs are up ({', '.join(labs_up())}); choose with --name" if labs_up()
                       else "no lab is up")
    return Cluster(labs_up()[0])


def cmd_up(args):
    path = pathlib.Path(args.topology)
    if path.suffix != ".yaml":
        path = HERE / "topologies" / f"{args.topology}.yaml"
    for number in (signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, lambda number, _: sys.exit(128 + number))
    lab = Cluster(args.name or os.environ.get("LAB_NAME") or path.stem)
    lab.up(path)


def cmd_down(args):
    (Cluster(args.lab) if args.lab else chosen(args)).down()


def cmd_list(_):
    for lab in map(Cluster, labs_up()):
        ready = (lab.dir / "hosts.yaml").exists()
        print(f"{lab.name}\t{len(lab.load().topology.hosts)} hosts" if ready else f"{lab.name}\tincomplete")


def start(lab, *words):
    """Has the script `lab` start a program: nothing is wrong with what it needs."""
    os.environ["LAB_NAME"] = lab.name
    os.execv(HERE / "lab", ["lab", *words])


def cmd_run(args):
    start(chosen(args).load(), "run", "--", args.program, *args.arguments)


def cmd_exec(args):
    lab = chosen(args).load()
    if args.host not in lab.topology.hosts:
        raise LabError(f"no host '{args.host}' in lab '{lab.name}'")
    if not lab.recorded(args.host):
        raise LabError(f"host '{args.host}' has ended; see {lab.dir}/hosts/{args.host}/sshd.log")
    start(lab, "exec", args.host, "--", args.program, *args.arguments)


def cmd_rate(args):
    lab = chosen(args).load()
    rate = check_rate(args.rate)
    link, ways = lab.topology.split_link(args.link)
    for way in ways:
        lab.shape(link, way, rate)


def cmd_link(args):
    lab = chosen(args).load()
    link, ways = lab.topology.split_link(args.link)
    if len(ways) == 1:
        raise LabError(f"'{args.link}' is one direction; a link goes up or down as a whole")
    namespace, interface = lab.end(link, "down")
    call("ip", "-n", namespace, "link", "set", "dev", interface, args.state)


def cmd_play(args):
    lab = chosen(args).load()
    if not lab.topology.changes:
        raise LabError(f"the topology of lab '{lab.name}' has no changes")
    begin = time.monotonic()
    while True:
        for at, link, ways, rate in lab.topology.changes:
            time.sleep(max(begin + at - time.monotonic(), 0))
            for way in ways:
                lab.shape(link, way, rate)
        if not lab.topology.repeat:
            return
        begin += lab.topology.repeat


def cmd_env(args):
    lab = chosen(args).load()
    values = {"LAB_NAME": lab.name, "LAB_STATE": lab.dir, "LAB_HOSTS": lab.dir / "hosts.yaml",
              "LAB_KNOWN_HOSTS": lab.dir / "known_hosts", "LAB_SSH_CONFIG": lab.dir / "ssh_config",
              "LAB_IDENTITY": lab.dir / "id_ed25519", "LAB_IDENTITY_RSA": lab.dir / "id_rsa",
              "LAB_CTL": lab.netns("ctl")}
    for name, value in values.items():
        print(f"{name}={shlex.quote(str(value))}")


class Parser(argparse.ArgumentParser):
    def error(self, message):
        self.exit(2, f"lab: {message}; see {self.prog} --help\n")


def parse_arguments():
    parser = Parser(prog="lab", description="A cluster on one machine: hosts, racks and links from a small file.",
                    epilog="State is kept below LAB_DIR, by default $XDG_RUNTIME_DIR/dstrain-lab or /tmp/dstrain-lab.")
    name = argparse.ArgumentParser(add_help=False)
    for place, default in ((parser, None), (name, argparse.SUPPRESS)):
        place.add_argument("--name", default=default, help="which lab (default: LAB_NAME, or the only one up)")
    commands = parser.add_subparsers(metavar="COMMAND", required=True)

    def command(function, summary, **arguments):
        sub = commands.add_parser(function.__name__[4:], help=summary, description=summary, parents=[name])
        sub.set_defaults(function=function)
        for argument, options in arguments.items():
            sub.add_argument(argument, **options)

    rest = {"nargs": argparse.REMAINDER, "help": "its arguments"}
    link = {"help": "a host, ctl or rack"}
    directed = {"help": "a host, ctl or rack; with .up or .down for the direction to or from the core"}
    command(cmd_up, "build a lab and wait until every host answers",
            topology={"help": "a .yaml file, or the name of one in topologies/"})
    command(cmd_down, "take a lab down and leave nothing behind", lab={"nargs": "?", "help": "its name"})
    command(cmd_list, "list the labs")
    command(cmd_run, "run a program on the user's side, in the network of 'ctl'", program={}, arguments=rest)
    command(cmd_exec, "run a program inside a host", host={}, program={}, arguments=rest)
    command(cmd_rate, "change the rate of a link", link=directed, rate={"help": "such as 100mbit, 1gbit or none"})
    command(cmd_link, "pull or plug the cable of a link", link=link, state={"choices": ["up", "down"]})
    command(cmd_play, "change links as the topology's 'changes' say; with 'repeat', until it is killed")
    command(cmd_env, "print a lab's paths as shell variables")
    return parser.parse_args()


def main():
    args = parse_arguments()
    if os.geteuid() != 0:
        raise LabError("needs root, to make network namespaces")
    args.function(args)


if __name__ == "__main__":
    try:
        main()
    except (LabError, OSError) as error:
        sys.exit(f"lab: {error}")
    except KeyboardInterrupt:
        sys.exit(130)
