# A machine for tests/extended/logins/run, with names, users, servers and a home directory of its own.
# shellcheck shell=bash

here=$INSIDE
export HOME=/root USER=root LOGNAME=root
unset SSH_AUTH_SOCK SSH_CONNECTION DISPLAY SSH_ASKPASS XDG_CACHE_HOME XDG_STATE_HOME XDG_CONFIG_HOME XDG_RUNTIME_DIR
program_of_ssh=$PWD/tests/support/sshd

ip link set lo up
for i in $(seq 1 40); do
	ip address add "10.0.0.$i/24" dev lo
done
ip address add 2001:db8::5/64 dev lo nodad

mount -t tmpfs none /root
mount -t tmpfs none /etc/ssh
mount -t tmpfs -o mode=755 none /run
mkdir -p /run/sshd /root/.ssh /root/keys
chmod 700 /root/.ssh

user() { # NAME SHELL
	mkdir -p "/run/homes/$1"
	echo "$1:x:0:0::/run/homes/$1:$2" >>"$here/passwd"
}
cp /etc/passwd /etc/hosts /etc/shadow "$here"
grep ^sshd: tests/support/sshd.passwd >>"$here/passwd"
user host /bin/bash
mount --bind "$here/passwd" /etc/passwd
mount --bind "$here/hosts" /etc/hosts

name() { # NAME NUMBER
	# ssh asks for a canonical name with its last dot.
	echo "10.0.0.$2 $1 $1.example.com $1.example.com." >>/etc/hosts
}

# A server with its own address, name and lines.
server() { # NAME NUMBER [LINES]
	name "$1" "$2"
	cat >"$here/$1.conf" <<-END
		ListenAddress 10.0.0.$2
		PidFile none
		StrictModes no
		UsePAM no
		UseDNS no
		AuthorizedKeysFile $here/authorized
		PermitRootLogin yes
		MaxStartups 100
		${3:-}
		HostKey $here/host_ed25519
		HostKey $here/host_ecdsa
	END
	"$program_of_ssh" -f "$here/$1.conf" || { echo "no server '$1'" >&2; exit 1; }
}

know() { # NAME...
	local name

	for name in "$@"; do
		sed "s/^/$name /" "$here/host_ed25519.pub" >>~/.ssh/known_hosts
	done
}

make_key() { # FILE [OPTIONS]: the server knows it
	ssh-keygen -q -N '' -C '' -f "$@" && cat "$1.pub" >>"$here/authorized"
}

cd ~ || exit 1
for type in ed25519 ecdsa; do
	ssh-keygen -q -N '' -C '' -t $type -f "$here/host_$type"
done
make_key keys/ed25519 -t ed25519
# shellcheck disable=SC2034 # for the situations
key=' IdentityFile ~/keys/ed25519'
server node 1
know node
cat >recipe.yaml <<'END'
data: {format: synthetic, samples: 64, features: 4, classes: 2}
model: softmax
train: {steps: 2, batch: 16}
END
