# Decisions of --auto, for replays and assertions.
# shellcheck shell=bash

# Writes replay.json from decisions "STEP HOSTS LEVEL SETTINGS [MEMBERS]", with HOSTS as digits.
decide() {
	python3 - "$@" >replay.json <<-'END'
	import json, sys
	def decision(step, hosts, level, settings, more="{}"):
	    return dict(step=int(step), ranks=len(hosts), hosts=["h" + h for h in hosts], level=level,
	                max_level="sparse", settings=settings.replace(",", " "), summary=level, why="test",
	                **json.loads(more))
	print(json.dumps(dict(kind="auto", batch=64, decisions=[decision(*a.split(None, 4)) for a in sys.argv[1:]])))
	END
}

decisions() { # FILE
	json '" ".join("%d:%d:%s" % (d["step"], d["ranks"], d["level"]) for d in it["decisions"])' <"$1"
}
