# The situations of tests/extended/logins/run, one after the other.
# shellcheck shell=bash disable=SC2016,SC2154 # ssh expands what is in single quotes; world.bash sets `here` and `key`

agent() { # FILE...: the keys of an agent of the user's
	ssh-add -q -D 2>/dev/null
	ssh-add -q "$@" 2>/dev/null
}

have() { # PROGRAM...
	command -v "$@" >/dev/null || { echo "skipped: no $*"; false; }
}

# --- Keys
cp keys/ed25519 .ssh/id_ed25519
situation 'usual key, no configuration' node ''
rm .ssh/id_ed25519
situation 'Ed25519 key' node
make_key keys/ecdsa -t ecdsa
situation 'ECDSA key' node ' IdentityFile ~/keys/ecdsa'
make_key keys/rsa -t rsa -b 2048
situation 'RSA key' node ' IdentityFile ~/keys/rsa'
make_key keys/pem -t rsa -b 2048 -m PEM
situation 'RSA key in PEM form' node ' IdentityFile ~/keys/pem'
make_key keys/pkcs8 -t ecdsa -m PKCS8
situation 'ECDSA key in PKCS#8 form' node ' IdentityFile ~/keys/pkcs8'
cp keys/ed25519 keys/alone
situation 'key without its public file' node $' IdentityFile ~/keys/alone\n IdentitiesOnly yes'
ssh-keygen -q -N '' -t ed25519 -f keys/stranger
situation 'key that the server does not know' node ' IdentityFile ~/keys/stranger'
make_key keys/locked -t ed25519
ssh-keygen -q -p -P '' -N secret -f keys/locked >/dev/null
situation 'key with a passphrase' node ' IdentityFile ~/keys/locked'
ssh-keygen -q -N '' -t ed25519 -f keys/authority
ssh-keygen -q -N '' -t ed25519 -f keys/member
ssh-keygen -q -s keys/authority -I me -n host keys/member.pub
server members 2 "TrustedUserCAKeys $HOME/keys/authority.pub"
know members
situation 'certificate next to the key' members ' IdentityFile ~/keys/member'
mkdir certificates
mv keys/member-cert.pub certificates
situation 'certificate elsewhere' members $' IdentityFile ~/keys/member\n CertificateFile ~/certificates/member-cert.pub'
if make_key keys/hardware -t ed25519-sk -w "$here/security_key.so"; then
	situation 'FIDO security key' node $' IdentityFile ~/keys/hardware\n SecurityKeyProvider '"$here/security_key.so"
fi
server pairs 3 'AuthenticationMethods publickey,publickey'
know pairs
situation 'server that wants two keys' pairs $' IdentityFile ~/keys/ed25519\n IdentityFile ~/keys/ecdsa'
server answers 4 $'AuthenticationMethods publickey,password\nPasswordAuthentication yes'
know answers
situation 'server that wants a key and a password' answers

# --- Agents
eval "$(ssh-agent -a "$here/agent")" >/dev/null
agent keys/ed25519
situation 'key in the agent alone' node ''
agent keys/rsa
situation 'RSA key in the agent alone' node ''
cat >"$here/answer" <<-'END'
	#!/bin/sh
	echo secret
END
chmod 700 "$here/answer"
SSH_ASKPASS=$here/answer SSH_ASKPASS_REQUIRE=force agent keys/locked
situation 'key with a passphrase, in the agent' node ' IdentityFile ~/keys/locked'
cp certificates/* keys
agent keys/member
mkdir elsewhere
mv keys/member* elsewhere
situation 'certificate in the agent alone' members ''
for i in 1 2 3 4 5 6 7; do
	ssh-keygen -q -N '' -t ed25519 -f keys/many$i
done
agent keys/many? keys/ed25519
situation 'eight keys in the agent, the right one named' node
situation 'eight keys in the agent, none named' node ''
cp keys/ed25519.pub elsewhere/named.pub
situation 'public key that chooses one of the agent' node $' IdentityFile ~/elsewhere/named.pub\n IdentitiesOnly yes'
(
	unset SSH_AUTH_SOCK
	situation 'agent named by IdentityAgent' node " IdentityAgent $here/agent"$'\n IdentityFile ~/elsewhere/named.pub'
	export SSH_AUTH_SOCK=$here/none
	situation 'agent that has gone, and a key' node
)
if have softhsm2-util; then
	export SOFTHSM2_CONF=$here/softhsm.conf
	mkdir "$here/tokens"
	echo "directories.tokendir = $here/tokens" >"$SOFTHSM2_CONF"
	softhsm2-util --init-token --free --label card --pin secret --so-pin secret >/dev/null
	softhsm2-util --import keys/pkcs8 --token card --label key --id 01 --pin secret >/dev/null
	eval "$(ssh-agent -k)" >/dev/null
	eval "$(ssh-agent -a "$here/agent")" >/dev/null
	SSH_ASKPASS=$here/answer SSH_ASKPASS_REQUIRE=force ssh-add -q -s /usr/lib/softhsm/libsofthsm2.so
	situation 'smart card (PKCS#11) in the agent' node ''
	ssh-add -q -e /usr/lib/softhsm/libsofthsm2.so 2>/dev/null
	situation 'smart card that asks for its PIN' node ' PKCS11Provider /usr/lib/softhsm/libsofthsm2.so'
fi
eval "$(ssh-agent -k)" >/dev/null
if have krb5kdc; then
	export KRB5_CONFIG=$here/krb5.conf KRB5_KDC_PROFILE=$here/kdc.conf KRB5CCNAME=FILE:$here/tickets
	printf '[libdefaults]\ndefault_realm = TEST\ndns_lookup_kdc = false\ndns_canonicalize_hostname = false\nrdns = false\n' >"$KRB5_CONFIG"
	printf '[realms]\nTEST = {\n kdc = 10.0.0.1\n}\n[domain_realm]\nkerberos = TEST\n' >>"$KRB5_CONFIG"
	printf '[kdcdefaults]\nkdc_listen = 10.0.0.1:88\nkdc_tcp_listen = 10.0.0.1:88\n[realms]\nTEST = {\n database_name = %s\n key_stash_file = %s\n}\n' \
		"$here/principals" "$here/stash" >"$KRB5_KDC_PROFILE"
	kdb5_util create -s -P secret -r TEST >/dev/null 2>&1
	name kerberos 5
	for command in 'addprinc -pw secret host' 'addprinc -randkey host/kerberos' "ktadd -k $here/keytab host/kerberos"; do
		kadmin.local -r TEST -q "$command" >/dev/null 2>&1
	done
	krb5kdc -n >"$here/kdc.log" 2>&1 &
	KRB5_KTNAME=$here/keytab server kerberos 5 $'GSSAPIAuthentication yes\nGSSAPIStrictAcceptorCheck no\nPubkeyAuthentication no'
	know kerberos
	situation 'Kerberos without a ticket' kerberos ' GSSAPIAuthentication yes'
	until echo secret | kinit host >/dev/null 2>&1; do sleep 0.1; done
	situation 'Kerberos ticket' kerberos ' GSSAPIAuthentication yes'
fi

# --- Configuration
situation 'Match with exec' box "
 HostName node
Match exec \"test %n = box\"
$key"
mkdir .ssh/more
printf 'Host box\n HostName node\n%s\n' "$key" >.ssh/more/one.conf
situation 'included files' box 'Include more/*.conf'
cp keys/ed25519 keys/host@node
situation 'tokens and variables' box $' HostName node\n IdentityFile ${HOME}/keys/%r@%h'
know node.example.com
situation 'names made canonical' node "Host *
 CanonicalizeHostname yes
 CanonicalDomains example.com
Host node.example.com
$key"
situation 'words in any case, times with units' node "$key
 identitiesonly Yes
 ConnectTimeout 1m30s"
name gate 6
name inner 7
server gate 6
server inner 7
know gate inner
situation 'jump host' node " ProxyJump gate
Host *
$key"
situation 'two jump hosts' node " ProxyJump gate,inner
Host *
$key"
situation 'jump host as a URL' node " ProxyJump ssh://host@gate:22
Host *
$key"
situation 'proxy command' node "$key
 ProxyCommand ssh -W %h:%p gate
Host gate
$key"
situation 'proxy command of a jump host' node " ProxyJump gate
Host gate
 ProxyCommand ssh -W %h:%p inner
Host *
$key"
server other 8 'Port 2222'
sed "s/^/[other]:2222 /" "$here/host_ed25519.pub" >>.ssh/known_hosts
situation 'another port' other "$key
 Port 2222"
ssh-keygen -q -N '' -t ed25519 -f keys/bound
echo "from=\"10.0.0.9\" $(cat keys/bound.pub)" >>"$here/authorized"
situation 'key that counts for one address of ours' node $' IdentityFile ~/keys/bound\n BindAddress 10.0.0.9'
ssh -fNM -S "$here/shared" -i keys/ed25519 host@node
situation 'shared connection' node " ControlPath $here/shared"
ssh -S "$here/shared" -O exit node 2>/dev/null
situation 'shared connection that has ended' node " ControlPath $here/shared"
situation 'shared connections, made as needed' node "$key
 ControlMaster auto
 ControlPath ~/.ssh/%C
 ControlPersist 5"
situation 'settings for a terminal' node "$key
 ProxyCommand ssh -W %h:%p gate
 RequestTTY force
 PermitLocalCommand yes
 LocalCommand echo hello
 ForwardX11 yes
 ForwardAgent yes
 LocalForward 7777 node:22
 Compression yes
Host gate
$key"

# --- Known hosts
mv .ssh/known_hosts known
situation 'host that is not known' node
situation 'host that is not known, accepted' node "$key
 StrictHostKeyChecking accept-new"
sed 's/^node/NODE/' known >.ssh/known_hosts
situation 'name in other letters' Node
cp known .ssh/known_hosts
ssh-keygen -q -H -f .ssh/known_hosts >/dev/null 2>&1
situation 'names as hashes' node
sed 's/^node/alias/' known >.ssh/known_hosts
situation 'name in HostKeyAlias' node "$key
 HostKeyAlias alias"
rm .ssh/known_hosts*
cp known /etc/ssh/ssh_known_hosts
situation 'known to all users' node
rm /etc/ssh/ssh_known_hosts
situation 'known to a command' node "$key
 KnownHostsCommand /usr/bin/grep ^node $HOME/known"
sed 's/^node .*/node/' known | grep -v '^node$' >.ssh/known_hosts
echo "node $(cat keys/ed25519.pub)" >>.ssh/known_hosts
situation 'host with another key than before' node
cp known .ssh/known_hosts
cp "$here/host_ed25519.pub" revoked
situation 'revoked host key' node "$key
 RevokedHostKeys $HOME/revoked"
ssh-keygen -q -s keys/authority -h -I it -n certified "$here/host_ed25519.pub"
server certified 10 "HostCertificate $here/host_ed25519-cert.pub"
situation 'host with a certificate, authority not known' certified
echo "@cert-authority * $(cat keys/authority.pub)" >>.ssh/known_hosts
situation 'host with a certificate' certified

# --- Servers
server busy 20 'MaxSessions 1'
server etm 21 'MACs hmac-sha2-256-etm@openssh.com
Ciphers aes128-ctr'
server quantum 22 'KexAlgorithms sntrup761x25519-sha512@openssh.com'
server chacha 23 'Ciphers chacha20-poly1305@openssh.com'
server old 24 'KexAlgorithms diffie-hellman-group14-sha1
MACs hmac-sha1
Ciphers aes128-cbc'
know busy etm quantum chacha old
situation 'one session a connection (MaxSessions 1)' busy
situation 'one session a connection, RSA key' busy ' IdentityFile ~/keys/rsa'
situation 'newer checksums only' etm
situation 'post-quantum key exchange only' quantum
situation 'ChaCha20 only' chacha
situation 'algorithms of 2010 only' old "$key
 KexAlgorithms +diffie-hellman-group14-sha1
 Ciphers +aes128-cbc"
server banner 25 "Banner $HOME/recipe.yaml"
know banner
situation 'server with a banner' banner
mkdir -p /run/homes/host/.ssh # where other servers look for keys
cp "$here/authorized" /run/homes/host/.ssh/authorized_keys
chmod -R go= /run/homes/host
if have dropbear; then
	name dropbear 26
	dropbearkey -t ed25519 -f "$here/dropbear" >/dev/null 2>&1
	dropbear -p 10.0.0.26:22 -r "$here/dropbear" -P "$here/dropbear.pid" 2>/dev/null
	echo "dropbear $(dropbearkey -y -f "$here/dropbear" | grep ^ssh-)" >>.ssh/known_hosts
	situation 'Dropbear' dropbear
fi
if have tinysshd && have systemd-socket-activate; then
	name tinyssh 27
	tinysshd-makekey "$here/tinyssh"
	systemd-socket-activate --inetd --accept --listen 10.0.0.27:22 setsid tinysshd -v "$here/tinyssh" 2>"$here/tinyssh.log" &
	echo "tinyssh $(tinysshd-printkey "$here/tinyssh")" >>.ssh/known_hosts
	situation 'TinySSH' tinyssh
fi
for shell in dash tcsh fish; do
	have $shell || continue
	user $shell "$(command -v $shell)"
	situation "login shell $shell" node "$key
 User $shell"
done
user talks /bin/bash
echo 'echo welcome; echo oops >&2' >"/run/homes/talks/.bashrc"
situation 'login shell that talks' node "$key
 User talks"
user nobody-in /usr/sbin/nologin
situation 'account without a shell' node "$key
 User nobody-in"

# --- Lists
for i in 1 2 3; do
	server n0$i 3$i
	know n0$i
done
echo "2001:db8::5 wide" >>/etc/hosts
list 'Slurm: n[01-03]' 'n[01-03]' n01 n02 n03
list 'mpirun -H a,a,b' n01,n01,n02 n01 n02
list 'slots: a:2,b' n01:2,n02 n01 n02
printf 'n01\nn01\nn02\n' >nodes.txt
list 'PBS_NODEFILE' nodes.txt n01 n02
printf 'n01 slots=2 max_slots=4\nn02 cpu=1 # one\n' >nodes.txt
list 'Open MPI host file' nodes.txt n01 n02
printf 'n01:2\nn02:1\n' >nodes.txt
list 'MPICH host file' nodes.txt n01 n02
server wide 34 'ListenAddress 2001:db8::5'
know 2001:db8::5
list 'IPv6 address with slots' '[2001:db8::5]:2' 2001:db8::5

# --- Operating systems: $SYSTEMS has NAME=FOLDER...
system() { # NAME FOLDER
	mkdir -p "/run/systems/$1"
	mount --bind "$2" "/run/systems/$1"
	mkdir -p "/run/systems/$1/proc" "/run/systems/$1/dev" "/run/systems/$1/root"
	mount -t proc none "/run/systems/$1/proc"
	mount --rbind /dev "/run/systems/$1/dev"
	echo "$1:x:0:0::/root:/bin/sh" >>"$here/passwd"
	situation "$1" systems "$key
 User $1"
}
server systems 40 'ChrootDirectory /run/systems/%u'
know systems
if have busybox; then
	mkdir -p "$here/small/bin"
	cp "$(command -v busybox)" "$here/small/bin"
	for command in $(busybox --list); do
		ln -s busybox "$here/small/bin/$command" 2>/dev/null
	done
	system 'without-glibc' "$here/small"
fi
for one in ${SYSTEMS:-}; do
	system "${one%%=*}" "${one#*=}"
done
