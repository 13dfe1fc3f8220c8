#!/usr/bin/env bats
# Folders of JPEG and PNG images. tests/fixtures/images.py writes them with Pillow and compares the pixels.

bats_require_minimum_version 1.5.0
load ../../support/dstrain

images() {
	local python

	python=$(cd "$REPO" && realpath -s "$(tests/readers)") || skip "no Pillow from PyPI"
	export XDG_CACHE_HOME=$PWD/cache
	"$python" "$REPO/tests/fixtures/images.py" "$@"
}

# Writes pets.yaml and its folder, with 12 images of each colour.
pets() {
	images colours pets 12 red green blue
	cat >pets.yaml <<-END
		name: pets
		data: {format: images, train: pets, size: 8, standardise: yes, test_share: 0.25}
		model: softmax
		train: {epochs: 5, batch: 9}
	END
}

@test "pixels, labels and order equal those of Pillow and ImageFolder" {
	images variety mixed
	echo 'model: softmax
train: {batch: 2}
data: {format: images, train: mixed}' >mixed.yaml
	for case in "32 3 white" "17 1 black" "75 3 black"; do
		read -r size channels background <<<"$case"
		rm -rf cache
		run ./dstrain check mixed.yaml --set "data.size=$size" --set "data.channels=$channels" \
			--set "data.background=$background"
		assert_success
		assert_output --partial "files with transparency, blended with data.background"
		assert_output --partial "2 files with 16-bit values"
		[ "$channels" = 3 ] || assert_output --partial "in colour, converted to greyscale"
		images compare mixed cache "$size" "$channels" "$background"
	done
}

@test "a run that was stored without data.xmp keeps ignoring XMP" {
	pets
	./dstrain run pets.yaml --quiet
	images variety mixed
	./dstrain predict pets mixed/9/xmp --json >rotated
	sed -i 's/^  xmp: yes/  xmp: no/' runs/pets/recipe.yaml
	./dstrain predict pets mixed/9/xmp --json >stored
	run -1 cmp -s rotated stored
	sed -i '/^  xmp:/d' runs/pets/recipe.yaml
	./dstrain predict pets mixed/9/xmp --json | cmp - stored
}

@test "init, run, eval and predict work on a folder with train and val" {
	images colours set/train 24 red green =blue
	images colours set/val 2 red green =blue
	images colours other 3 red =blue
	run ./dstrain init set/
	assert_success
	assert_line "wrote set.yaml: classification, 3 classes, 72 training samples of shape [3, 24, 24]"
	assert grep -q '^  test: set/val ' set.yaml
	assert [ -z "$(find cache -type f 2>/dev/null)" ]
	./dstrain run set.yaml --hosts local:3 --quiet --set data.augment.crop=2 --set data.augment.flip=yes

	# Without "green", the index of "red" in this folder differs from the model's.
	run -0 ./dstrain eval set --data other
	assert_line --regexp '^accuracy +100'
	mv other/red other/pink
	run -0 ./dstrain eval set --data other
	assert_output --partial "have unseen classes, such as 'pink'"
	assert_line --regexp '^accuracy +50'
	mkdir unknown
	cp -r other/pink unknown
	run -1 ./dstrain eval set --data unknown
	assert_output --partial "has class 'pink', which the training data lacks"
	mv other/pink other/red
	rm -r set/train cache
	run -0 ./dstrain eval set --data other
	assert_line --regexp '^accuracy +100'

	run -0 --separate-stderr ./dstrain predict set other
	assert_equal "$(cut -d , -f 1,2 <<<"$output" | sed -n '1p;2p;$p')" "file,prediction
other/=blue/0.jpg,'=blue
other/red/2.jpg,red"
	assert_equal "${#lines[@]}" 7
	cp other/red/1.png '=a,b'
	run -0 --separate-stderr ./dstrain predict set '=a,b'
	assert_line --index 1 --regexp "^\"'=a,b\",red,"
	run -0 --separate-stderr sh -c 'cat other/red/0.jpg | ./dstrain predict set --json'
	assert_output --regexp '^\{"file": "-", "prediction": "red", '

	head -c 400 other/red/0.jpg >other/red/1.png
	echo text >other/red/notes.txt
	run -1 ./dstrain predict set other/red
	assert_output --partial "cannot read 'other/red/1.png': the JPEG file is truncated"
	run -0 --separate-stderr ./dstrain predict set other/red --skip-bad
	assert_equal "$(cut -d , -f 1,2 <<<"$output" | xargs)" "file,prediction other/red/0.jpg,red other/red/1.png, other/red/2.jpg,red"
	# shellcheck disable=SC2154 # set by run
	assert_regex "$stderr" "1 file left out: the file type is not supported"
}

@test "the recipe from init learns small differences on a pale background" {
	images pale pale
	./dstrain init pale
	./dstrain run pale.yaml --quiet --set train.epochs=12
	run -0 ./dstrain eval pale
	assert_line --regexp '^accuracy +(9[0-9]|100)\.'
}

@test "init finds the splits inside wrapper folders, and names the classes and the unused splits" {
	images colours made 2 red green
	for folder in zip/seg/seg_{train/seg_train,test/seg_test,pred} zip/__MACOSX/seg; do
		mkdir -p "$folder" && cp -r made/* "$folder"
	done
	for operand in zip zip/seg/seg_train/ zip/seg/seg_train/seg_train; do
		run -0 ./dstrain init "$operand" -o -
		assert_line --regexp '^  train: zip/seg/seg_train/seg_train '
		assert_line 'classes: green, red'
		assert_line --partial 'evaluation data: zip/seg/seg_test/seg_test (held out'
	done
	cp -r made zip/seg/seg_val
	run -0 ./dstrain init zip
	assert_line --partial 'evaluation data: zip/seg/seg_val (held out'
	assert_line --partial "not using 'zip/seg/seg_test/seg_test': the validation data is used"
	assert_line --partial "not using 'zip/seg/seg_pred'"
	./dstrain run zip.yaml --quiet --run-dir run --set train.epochs=1
	run -0 ./dstrain eval run --data zip/seg/seg_test
	assert_line --regexp '^samples +4$'
	mkdir -p one/red && cp -r made/red one/red/summer
	run -0 ./dstrain eval run --data one
	assert_line --regexp '^samples +2$'
	mv made/red made/train
	run -0 ./dstrain init made
	assert_line 'classes: green, train'
	mv made/train 'made/red, dark'
	run -0 ./dstrain init made -o -
	assert_line "classes: green, 'red, dark'"
}

@test "init explains folders that it cannot use" {
	images colours set/train 2 red green
	images colours . 2 red
	run -1 ./dstrain init red
	assert_output --partial "'red' has images, but not one subfolder for each of at least two classes"
	run -1 sh -c 'cd set/train && ../../dstrain init .'
	assert_output --partial "'runs' would become a class"
	mv red set/test
	run ./dstrain init set -o -
	assert_success
	assert_output --partial "not using 'set/test' for evaluation: it has no class subfolders"
	assert_line --regexp '^  test_share: 0.2'
	run -0 ./dstrain init set --set data.size=8 --set data.channels=1
	assert_line --partial "samples of shape [1, 8, 8]"
	./dstrain run set.yaml --quiet
}

@test "other files are counted, and hidden files are ignored" {
	pets
	images others pets/red
	cp pets/red/0.jpg pets/loose.jpg
	mkdir pets/.cache
	cp pets/red/0.jpg pets/.cache
	echo resource fork >pets/red/._0.jpg
	run ./dstrain run pets.yaml
	assert_success
	assert_line --partial "training images: 2 files left out: WebP is not supported, only JPEG and PNG ('red/a.webp', ...)"
	for type in GIF BMP TIFF HEIC "the file type"; do
		assert_line --partial "1 file left out: $type is not supported"
	done
	assert_line --partial "1 file left out: not in a class subfolder ('loose.jpg')"
	run -0 ./dstrain eval pets
	assert_line --regexp '^samples +9$'
	# The normalisation is that of the 27 training images, whether it is derived again or stored.
	cp -r pets copy
	derived=$(./dstrain eval pets --data copy --json 2>/dev/null | grep -F '"loss"')
	mv pets/loose.jpg pets/blue
	assert_equal "$(./dstrain eval pets --data copy --json 2>/dev/null | grep -F '"loss"')" "$derived"
	mkdir pets/unreadable
	cp pets/red/a.webp pets/unreadable
	run ./dstrain check pets.yaml
	assert_failure
	assert_output --partial "subfolder 'unreadable' of '$PWD/pets' has no readable JPEG or PNG images"
}

@test "a corrupt, truncated or oversized image is an error that names it, unless it is skipped" {
	pets
	images broken broken
	while read -r file message; do
		cp "broken/$file" pets/red
		run ./dstrain check pets.yaml
		assert_failure
		assert_output --partial "cannot read '$PWD/pets/red/$file': $message"
		rm "pets/red/$file"
	done <<-'END'
		cut.jpg the JPEG file is truncated
		cut-progressive.jpg the JPEG file is truncated
		cut.png the PNG file is truncated
		long-exif.png the PNG file is truncated
		hole.jpg invalid JPEG file
		flipped.png invalid PNG file
		empty.jpg the file is not a JPEG or PNG image
		huge.jpg the image has 60000 x 60000 pixels; the limit is 250 million
		huge.png the image has 2000000000 x 2000000000 pixels
		scans.jpg the JPEG file exceeds the limit of 1000 scans
	END
	cp broken/* pets/red
	run ./dstrain run pets.yaml --set data.skip_bad=yes
	assert_success
	assert_line --partial "10 files skipped as corrupt or too large"
	run -0 ./dstrain sweep pets.yaml --set data.skip_bad=yes --set train.optimizer.lr=0.1,0.2
	assert_equal "$(grep -c '10 files skipped' <<<"$output")" 1
	assert_equal "$(cat runs/pets-sweep/*/logs/orchestrator.log | grep -c '10 files skipped')" 2
	ln -s .. pets/red/loop
	run ./dstrain check pets.yaml
	assert_failure
	assert_output --partial "pets/red/loop' links to a folder that contains it"
}

@test "images are decoded once, and again after one is added, edited or removed" {
	pets
	./dstrain run pets.yaml --quiet
	packs() { grep -rl '^dstrain images' cache | xargs stat -c '%i %y'; }
	before=$(packs)
	./dstrain run pets.yaml --quiet --hosts local:2 --run-dir again
	assert_equal "$(packs)" "$before"
	for change in "cp pets/red/0.jpg pets/red/new.jpg" "cp pets/blue/0.jpg pets/red/0.jpg" "rm pets/green/1.png"; do
		$change
		./dstrain check pets.yaml
		images compare pets cache 8 3 white
	done
	run -1 ./dstrain eval pets
	assert_output --partial "the data has changed since the model was trained"
}
