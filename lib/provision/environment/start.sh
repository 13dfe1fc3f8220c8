# Finds a Python for the modules next to this file; see environment_call.c, which sets $cache, and
# $sent_uv if the user's uv has been uploaded. Without one, uv downloads it.
# shellcheck shell=sh disable=SC2154
is_recent='import sys; sys.exit(sys.version_info < (3, 8))'
python=
for name in /usr/bin/python3 python3 python; do
	if "$name" -ISc "$is_recent" 2>/dev/null; then
		python=$name
		break
	fi
done
if [ -z "$python" ]; then
	[ -z "$sent_uv" ] || chmod 700 "$cache/data/$sent_uv"
	for uv in uv "$HOME/.local/bin/uv" "$HOME/.cargo/bin/uv" "$cache/data/$sent_uv" ''; do
		case $("$uv" --version 2>/dev/null) in
		'' | 'uv 0.'[0-5].*) ;; # missing or too old
		*) break ;;
		esac
	done
	if [ -z "$uv" ] && [ "$may_ask" ]; then
		echo "{\"reply\": {\"needs\": {\"uv\": \"$(uname -m)\"}}}"
		exit
	fi
	python=$(cd / && "$uv" run --no-project --python "${version:->=3.9}" python -c \
		'import os, sys; print(os.path.realpath(sys.executable))' </dev/null) || {
		echo '{"error": "found no Python 3.8 or later, and uv cannot download one; install Python"}'
		exit
	}
fi
