#!/usr/bin/env bats
# Help, lists, a plan, a generated recipe and recipe errors, compared with tests/cli/docs/golden.
# bats file_tags=address

load ../../support/assertions

@test "the screens match their golden files" {
	"$BATS_TEST_DIRNAME/screens" "$BATS_TEST_TMPDIR/screens"
	diff -ru "$BATS_TEST_DIRNAME/golden" "$BATS_TEST_TMPDIR/screens" ||
		fail "if these changes are intended, run tests/cli/docs/screens and commit the result"
}
