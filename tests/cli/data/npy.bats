#!/usr/bin/env bats
# NumPy files in init, run, eval and predict. Their values: tests/unit/runtime/data/npy_test.c

bats_require_minimum_version 1.5.0

load ../../support/dstrain

# Runs Python from standard input, with 200 samples `x` whose first feature shows their class `y`.
arrays() {
	export XDG_CACHE_HOME=$PWD/cache
	/usr/bin/python3 -c "import numpy as np
rng = np.random.default_rng(1)
y = np.arange(200) % 2
x = rng.normal(size=(200, 4)) + 20 * y[:, None]
$(cat)"
}

refused() { # MESSAGE ARGUMENT...
	local message=$1

	shift
	run ./dstrain "$@"
	assert_failure
	assert_output --partial "$message"
}

@test "an archive in the layout of Keras, with channels last and text labels, works in every command" {
	arrays <<-'END'
		images = rng.integers(50, size=(200, 6, 5, 3), dtype="u1")
		images[..., 2] += 200 * y[:, None, None].astype("u1")
		names = np.array(["007", "chat noir"])[y]
		np.savez_compressed("pets", x_train=images[:170], y_train=names[:170], x_test=images[170:], y_test=names[170:])
		np.savez("new", X=images[:11], y=names[:11])
		np.save("new-x", images[:3])
		np.save("new-y", names[1:4])
	END
	run -0 ./dstrain init pets.npz
	assert_output --partial "2 classes, 170 training samples of shape [3, 6, 5]"
	assert_output --partial "set data.channels: first"
	run -0 ./dstrain run pets.yaml --set train.epochs=4 --hosts local:2
	refute_output --partial "too optimistic"
	run -0 ./dstrain eval pets
	assert_output --regexp 'samples +30.*accuracy +100.*chat noir'
	run -0 ./dstrain eval pets --data new.npz
	assert_output --regexp 'samples +11.*accuracy +100'
	refused "new-x.npy' has only the samples; set data.test.y to the label file" eval pets --data new-x.npy
	run -0 ./dstrain eval pets --data new-x.npy --set data.test.y=new-y.npy
	assert_output --regexp 'samples +3.*accuracy +0'
	assert_equal "$(./dstrain predict pets pets.npz | wc -l)" 31
	rm pets.npz
	assert_equal "$(./dstrain predict pets new-x.npy | cut -d , -f 1 | xargs)" "prediction 007 chat noir 007"
	assert_equal "$(./dstrain predict pets - <new.npz | wc -l)" 12
}

@test "signed labels keep their values, and --data does not reuse the test labels of the recipe" {
	arrays <<-'END'
		for split in "train", "test":
		    np.save(f"x_{split}", np.asfortranarray(x))
		    np.save(f"y_{split}", 2.0 * y[:, None] - 1)
		np.save("other", x[::-1])
	END
	./dstrain init x_train.npy
	./dstrain run x_train.yaml -q --set train.epochs=4
	assert_equal "$(./dstrain predict x_train other.npy | cut -d , -f 1 | sed -n 2,3p | xargs)" "1 -1"
	refused "set data.test.y" eval x_train --data other.npy
}

@test "init chooses the task, the model and the arrays" {
	arrays <<-'END'
		np.savez("series", rng.normal(size=(200, 24, 3)).astype("f2"), np.eye(3)[y])
		np.savez("prices", X=x, y=rng.integers(300, 2710, 200))
		np.savez("years", X=np.zeros((4000, 1)), y=1950 + np.arange(4000) % 60)
		np.savez("hundred", X=np.zeros((4000, 1)), y=np.arange(4000) % 100)
		np.savez("own", pixels=x, kind=y, names=np.array([None]))
		np.savez("four", x, x, y, y)
		np.savez_compressed("x_part", x)
		np.savez_compressed("y_part", y)
	END
	while read -r name expected; do
		run -0 ./dstrain init "$name.npz"
		assert_output --partial "$expected"
	done <<-'END'
		series classification, 3 classes, 160 training samples of shape [1, 24, 3]
		prices regression
		years regression
		hundred classification, 100 classes
		x_part classification, 2 classes
	END
	./dstrain run series.yaml -q --set train.epochs=1
	refused "'four.npz' has no array with a customary name for samples; set data.train.x_array to one of 'arr_0', 'arr_1', 'arr_2', 'arr_3'" init four.npz
	refused "'own.npz' has no array 'kinds'; set data.train.y_array to one of 'pixels', 'kind', 'names'" \
		init own.npz --set data.train.x_array=pixels --label kinds
	refused "'own.npz' (array 'names') is an array of pickled" init own.npz --set data.train.x_array=pixels --label names
	./dstrain init own.npz --set data.train.x_array=pixels --set data.train.y_array=kind
	refused "would use the array 'pixels' for both training and testing" \
		run own.yaml --set data.test_share=0 --set data.test.x_array=pixels
}

@test "init finds arrays with unusual names by their shapes, unless several fit" {
	arrays <<-'END'
		np.savez("two", target_data=y, input_data=x, class_names=["a", "b"])
		np.savez("three", input_data=x, first=y, second=y)
		np.savez("dev", train_x=x, train_y=y, dev_x=x[:20], dev_y=y[:20])
	END
	run -0 ./dstrain init two.npz
	assert_output --partial "using the array 'target_data' as labels"
	grep -x '    x_array: input_data' two.yaml
	./dstrain run two.yaml --set train.steps=2
	assert_equal "$(./dstrain predict two two.npz | wc -l)" 201
	refused "set data.train.y_array to one of" init three.npz
	./dstrain init three.npz --label second
	./dstrain init dev.npz
	grep -x '    x_array: dev_x' dev.yaml
}

@test "values that float32 cannot tell apart are reported, by feature" {
	arrays <<-'END'
		np.savez("stamps", X=x + [0, 1.7e9, 0, 1.7e9], y=y)
		np.savez("integers", X=np.asfortranarray(x + [0, 0, 1.7e9, 0]).astype("i4"), y=y)
		np.savez("targets", X=x, y=x[:, 0] + 1.7e9)
		np.savez("harmless", X=x * [1, 1e6, 0, 1] + [0, 1.7e9, 1700000001, 1e4], y=y)
	END
	run -0 ./dstrain init stamps.npz
	assert_output --partial "(array 'X'): the values of feature 2 (and 1 more) are so close"
	run -0 ./dstrain run stamps.yaml --set train.epochs=1
	assert_equal "$(grep -c 'rounding to float32' <<<"$output")" 1
	run -0 ./dstrain init integers.npz
	assert_output --partial "the values of feature 3 are so close"
	run -0 ./dstrain init targets.npz
	assert_output --partial "(array 'y'): the values of the labels are so close"
	run -0 ./dstrain init harmless.npz
	refute_output --partial float32
}

@test "validation arrays select the model, and eval tells the arrays of one archive apart" {
	arrays <<-'END'
		np.savez("all", X_train=x[:150], y_train=y[:150], X_val=x[150:180], y_val=y[150:180], X_test=x[180:], y_test=y[180:])
		for name, array in np.load("all.npz").items():
		    np.save(name, array)
	END
	run -0 ./dstrain init X_train.npy
	assert_output --partial "not using 'X_test.npy'"
	assert grep -q 'y: y_val.npy' X_train.yaml
	run -0 ./dstrain init all.npz
	assert_output --partial "not using the arrays 'X_test' and 'y_test'"
	./dstrain run all.yaml -q --set train.epochs=1
	while read -r expected flags; do
		# shellcheck disable=SC2086 # several flags
		./dstrain eval all --json $flags >scores.json
		assert_equal "$(jq -r '"\(.split),\(.samples),\(.test_may_overlap_train)"' scores.json)" "$expected"
	done <<-'END'
		validation,30,null
		validation,30,null --data all.npz
		test,20,null --set data.test.x_array=X_test --set data.test.y_array=y_test
		test,20,null --data all.npz --set data.test.x_array=X_test --set data.test.y_array=y_test
		training,150,true --data all.npz --set data.test.x_array=X_train --set data.test.y_array=y_train
	END
}

@test "a few large labels are classes, and an unseen one counts as wrong" {
	arrays <<-'END'
		ids = np.array([1001, 20000005])[y]
		np.savez("ids", X=x, y=ids)
		np.savez("new", X=x[:4], y=[1001, 20000005, 7, 20000005])
	END
	run -0 ./dstrain init ids.npz
	assert_output --partial "classification, 2 classes"
	./dstrain run ids.yaml -q --set train.epochs=4
	for _ in with without; do # the training file
		run -0 ./dstrain eval ids --data new.npz
		assert_output --regexp 'unseen classes in 1 of 4 samples \(label 7 .*accuracy +75'
		rm -f ids.npz
	done
	assert_equal "$(./dstrain predict ids new.npz | cut -d , -f 1 | sed -n 2,3p | xargs)" "1001 20000005"
}

@test "new samples on another scale or in another layout are reported" {
	arrays <<-'END'
		images = rng.random((200, 6, 5, 3))
		np.savez("unit", X=images, y=y)
		np.savez("large", X=images * 255, y=y)
		np.save("small", images / 255)
		np.save("first", images.transpose(0, 3, 1, 2))
	END
	./dstrain init unit.npz
	./dstrain run unit.yaml -q --set train.epochs=1
	run -0 ./dstrain predict unit unit.npz
	refute_output --partial "same units"
	run -0 ./dstrain predict unit large.npz
	assert_output --partial "of channel 1 are more than 20 standard deviations from the training mean"
	run -0 ./dstrain eval unit --data large.npz
	assert_output --partial "same units"
	run -0 ./dstrain predict unit small.npy
	assert_output --partial "times less than in training"
	refused "has samples of shape [3, 6, 5], but the model expects [6, 5, 3]" predict unit first.npy
	refused "'unit.yaml' is a recipe, not a trained model; pass the name of its run, such as 'unit'" \
		predict unit.yaml unit.npz
	run -0 ./dstrain check unit.yaml --set train.steps=5
	refute_output --partial "is ignored"
	run -0 ./dstrain check unit.yaml --set train.steps=5 --set train.epochs=1
	assert_output --partial "train.epochs is ignored, because train.steps is 5"
}

@test "eval --data takes IDX images with their own labels" {
	arrays <<-'END'
		def idx(name, array):
		    open(name, "wb").write(bytes([0, 0, 8, array.ndim]) + np.array(array.shape, ">u4").tobytes() + array.astype("u1").tobytes())
		images = rng.integers(50, size=(200, 4, 4)) + 200 * y[:, None, None]
		for name, part in ("train", slice(170)), ("t10k", slice(170, 200)), ("new", slice(1, 31)):
		    idx(f"{name}-images-idx3-ubyte", images[part])
		    idx(f"{name}-labels-idx1-ubyte", y[part])
	END
	./dstrain init train-images-idx3-ubyte -o digits.yaml
	./dstrain run digits.yaml -q --set name=digits --set train.epochs=4
	refused "'test.labels' is missing" eval digits --data new-images-idx3-ubyte
	run -0 ./dstrain eval digits --data new-images-idx3-ubyte --set data.test.labels=new-labels-idx1-ubyte
	assert_output --regexp 'samples +30.*accuracy +100'
}

@test "a large array is sampled by init, and converted once by run" {
	arrays <<-'END'
		np.save("x", np.tile(x, (8, 200)))
		np.save("y", np.tile(y, 8))
		np.savez("both", X=np.tile(x, (8, 200)), y=np.tile(y, 8))
	END
	./dstrain init x.npy
	./dstrain init both.npz
	assert_equal "$(find . -path './cache/*' -size +1M)" ""
	./dstrain run x.yaml -q --set train.epochs=1 --hosts local:2
	converted=$(find cache -size +1M -printf '%i %s\n')
	assert_regex "$converted" '^[0-9]+ 512[0-9]{4}$'
	./dstrain eval x
	assert_equal "$(find cache -size +1M -printf '%i %s\n')" "$converted"
}

@test "damaged and oversized archives are refused by name" {
	arrays <<-'END'
		np.savez("good", X=x, y=y)
		data = bytearray(open("good.npz", "rb").read())
		open("cut.npz", "wb").write(data[:-100])
		directory = data.index(b"PK\1\2")
		open("huge.npz", "wb").write(data[:directory + 24] + b"\0\0\0\x7f" + data[directory + 28:])
		data[1000] ^= 1
		open("flipped.npz", "wb").write(data)
	END
	./dstrain init good.npz
	refused "cut.npz' is a truncated or damaged zip archive" init cut.npz
	refused "'huge.npz' expands more than" init huge.npz
	refused "flipped.npz' is damaged: its array 'X' fails the CRC check" check good.yaml --set data.train.x=flipped.npz
}
