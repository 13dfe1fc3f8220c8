#!/usr/bin/env bats
# The output of `dstrain hosts show`.

load ../../support/dstrain

@test "hosts show --json has whatever hosts show has, under the same keys" {
	cat >hosts.yaml <<-'END'
		hosts:
		  a: {proxy_command: nc %h 22, agent_only: yes, identity_agent: /agent, certificate: /c, host_key: "SHA256:a",
		      host_key_alias: b, bind_address: 10.0.0.9, address_family: inet6, hash_known_hosts: yes, ssh: {client: openssh},
		      public_key_algorithms: ssh-ed25519, host_key_algorithms: ssh-ed25519, control_path: /s, known_hosts: /k,
		      global_known_hosts: /g, network: 10.0.0.0/8, data_addr: 10.0.0.1, group: r, env: {A: b}, python: python3, gpus: [1]}
		  b: {proxy_jump: a, identity: /i, identities_only: yes}
	END
	./dstrain hosts show --json --hosts hosts.yaml >hosts.json
	./dstrain hosts show --hosts hosts.yaml >shown.yaml
	python3 - <<-'END'
		import json, yaml

		for host, shown in zip(json.load(open("hosts.json")), yaml.safe_load(open("shown.yaml"))["hosts"], strict=True):
		    del shown["ssh_config"]
		    shown["env"] = [f"{name}={value}" for name, value in shown.get("env", {}).items()]
		    for key, value in shown.items():
		        there = host[key]
		        assert there == value or [key, value] in (["proxy_jump", "none"], ["host_key_check", False]), (key, there, value)
	END
}

@test "items without a name are named by their addresses, unless those repeat" {
	cat >typed.yaml <<-'END'
		hosts:
		  - address: 127.0.0.2
		  - {address: 127.0.0.3, port: 2201, proxy_jump: 127.0.0.2}
		  - {address: 127.0.0.3, port: 2202}
		groups:
		  named: {hosts: {7: {address: 127.0.0.4}}}
	END
	./dstrain hosts show -H typed.yaml >shown
	assert_equal "$(sed -n 's/.*- name: //p' shown | xargs)" "127.0.0.2 1 2 7"
}

@test "identity_file suggests identity" {
	printf 'hosts:\n  a: {identity_file: key}\n' >typed.yaml
	run ./dstrain hosts show -H typed.yaml
	assert_failure 2
	assert_output --partial "did you mean 'identity'?"
}
