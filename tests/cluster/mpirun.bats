#!/usr/bin/env bats
# Hosts of a batch job where only mpirun starts programs: two addresses of this machine.

load ../support/dstrain

@test "--hosts mpirun trains on the hosts of a PBS job without SSH" {
	command -v mpirun >/dev/null || skip "no mpirun: see tests/deps"
	unshare --net true 2>/dev/null || skip 'needs root and network namespaces (missing hardware)'
	printf '%s\n' 192.0.2.1 192.0.2.1 192.0.2.2 >nodes
	export PBS_NODEFILE=$PWD/nodes OMPI_ALLOW_RUN_AS_ROOT=1 OMPI_ALLOW_RUN_AS_ROOT_CONFIRM=1 XDG_CACHE_HOME=$PWD/cache
	# A file in place of Open MPI's shared session directory makes any mpirun that uses it fail.
	mkdir sessions
	touch "sessions/ompi.$(hostname -s).0"
	export OMPI_MCA_orte_tmpdir_base=$PWD/sessions
	run unshare --net sh -c 'ip link add one type veth peer two; ip link set lo up; ip link set one up; ip link set two up
		ip address add 192.0.2.1/24 dev one; ip address add 192.0.2.2/24 dev two
		./dstrain run recipe.yaml --hosts mpirun --run-dir run'
	if [[ $(mpirun --version) == *" 5.0."* ]]; then
		assert_failure 1
		assert_output --partial "is from Open MPI 5.0"
	else
		assert_success
		assert_line --partial '3 ranks on 2 hosts'
	fi
	assert_equal "$(ls sessions)" "ompi.$(hostname -s).0"
	unset PBS_NODEFILE
	run ./dstrain run recipe.yaml --hosts mpirun
	assert_failure 2
	assert_line --partial "'mpirun' selects the hosts of the current batch job, but dstrain is not running in a job"
}

@test "the mpirun of Open MPI 5.0 is refused" {
	mkdir bin
	printf '#!/bin/sh\necho "mpirun (Open MPI) 5.0.7"\n' >bin/mpirun
	chmod +x bin/mpirun
	echo 127.0.0.2 >nodes
	PATH=$PWD/bin:$PATH PBS_NODEFILE=$PWD/nodes run ./dstrain run recipe.yaml --hosts mpirun
	assert_failure 1
	assert_output --partial "is from Open MPI 5.0, which corrupts the input that it forwards"
}
