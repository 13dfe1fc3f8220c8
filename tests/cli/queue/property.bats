#!/usr/bin/env bats
# Random user actions next to planted files. The long run: tests/extended/property/property --rounds 100

load ../../support/assertions

setup() {
	DSTRAIN=$(realpath "${DSTRAIN:-$REPO/dstrain}")
	cd "$BATS_TEST_TMPDIR" || return
}

@test "random actions touch no file of the user's, and every run uses the inputs that it records" {
	unshare --mount true || skip 'needs root and namespaces (missing hardware)'
	TMPDIR=$PWD run "$REPO/tests/extended/property/property" --program "$DSTRAIN" \
		--seed 9535 --rounds 1 --actions 45
	assert_success
	assert_output --partial "1 rounds, 0 failures"
}

@test "the property test notices a wrong record, an unaccepted change and a touched file" {
	PYTHONPATH=$REPO/tests/extended/property /usr/bin/python3 -B - "$DSTRAIN" <<-'END'
		import hashlib, pathlib, sys, unittest
		import oracle, workspace

		def fails(text):
		    return unittest.TestCase().assertRaisesRegex(workspace.Violation, text)

		space = workspace.Workspace(pathlib.Path(sys.argv[1]), pathlib.Path.cwd().resolve())
		for recipe, file, how in ("small.csv", "small.csv", "sort"), ("script", "module.py", "keep_mtime"):
		    run = oracle.Run(space.project / "runs" / recipe, recipe, queued=False)
		    run.accepted.append(run.current(space))
		    space.require("run", f"{recipe}.yaml", "--run-dir", run.path, "--set", "train.steps=3")
		    assert oracle.check_run(space, run) == (3, 1)
		    space.edit(file, how, 1)
		    old, new = (hashlib.sha256(content).hexdigest() for content in space.versions[file])
		    record = run.path / "inputs.json"
		    record.write_text(record.read_text().replace(old, new))
		    with fails("the user accepted only"):
		        oracle.check_run(space, run)
		    run.accepted.append(run.current(space))
		    with fails("did not use its recorded inputs: step 1 "):
		        oracle.check_run(space, run)
		space.check_user_files()
		(space.root / "archive/log").touch()
		with fails("archive/log was changed"):
		    space.check_user_files()
	END
}
