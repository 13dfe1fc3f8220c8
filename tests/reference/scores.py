"""Checks the scores that dstrain reports for the run in ./run against scikit-learn.

Usage: scores.py TEST.csv SPLIT. The label is the last column of TEST.csv.
"""

import csv
import json
import math
import re
import subprocess
import sys
import warnings

import numpy as np
from sklearn import metrics


def dstrain(*words):
    return subprocess.run(["./dstrain", *words], check=True, capture_output=True, text=True).stdout


def read_labels(path):
    with open(path) as file:
        return [row[-1] for row in csv.reader(file)][1:]


def regression(labels, path):
    actual = np.array(labels, float)
    predicted = [
        json.loads(line)["prediction"]
        for line in dstrain("predict", "run", path, "--json").splitlines()
    ]
    mse = metrics.mean_squared_error(actual, predicted)
    mean = np.array(read_labels("train.csv"), float).mean()
    return {
        "loss": mse,
        "rmse": math.sqrt(mse),
        "r2": metrics.r2_score(actual, predicted),
        "baseline_rmse": math.sqrt(np.mean((actual - mean) ** 2)),
    }


def classification(labels, path):
    rows = list(csv.reader(dstrain("predict", "run", path, "--probabilities").splitlines()))[1:]
    training = read_labels("train.csv")
    classes = sorted(set(training))
    predicted = [row[0] for row in rows]
    probabilities = np.array([row[-len(classes) :] for row in rows], float)
    macro = metrics.precision_recall_fscore_support(
        labels, predicted, average="macro", zero_division=0
    )
    scores = {
        "loss": metrics.log_loss(labels, probabilities, labels=classes),
        "accuracy": metrics.accuracy_score(labels, predicted),
        "majority_accuracy": labels.count(max(classes, key=training.count)) / len(labels),
        **dict(zip(("precision", "recall", "f1"), macro)),
    }
    if len(classes) == len(set(labels)) == 2:
        scores["roc_auc"] = metrics.roc_auc_score(labels, probabilities[:, 1])
    by_class = metrics.precision_recall_fscore_support(
        labels, predicted, labels=classes, zero_division=0
    )
    for found in (result, evaluation):
        assert [entry["class"] for entry in found["classes"]] == classes, found["classes"]
        table = [
            [entry[key] for entry in found["classes"]]
            for key in ("precision", "recall", "f1", "count")
        ]
        np.testing.assert_allclose(table, by_class)
    assert (
        evaluation["confusion"]
        == metrics.confusion_matrix(labels, predicted, labels=classes).tolist()
    )
    return scores


def check_text(where, text, pattern, value):
    """The number that `pattern` finds is `value`, rounded to the digits that it has."""
    found = re.search(pattern, text, re.IGNORECASE | re.MULTILINE)
    assert found, (where, pattern, text)
    digits = len(found[1].partition(".")[2])
    assert abs(float(found[1]) - value) <= 0.51 * 10**-digits + 1e-4 * abs(value), (
        where,
        pattern,
        value,
        text,
    )


def check_texts(expected, split):
    dstrain("report", "run", "--output", "report.html")
    with open("report.html") as page, open("summary") as summary:
        report = re.sub(r"<[^>]*>", " ", page.read().replace("²", "2").replace("<dt", "\n<dt"))
        texts = {
            "run": summary.read(),
            "eval": dstrain("eval", "run"),
            "status": dstrain("status", "run"),
            "report": report,
        }
    heads, _, cells = (
        line.split("|") for line in dstrain("compare", "run", "--markdown").splitlines()
    )
    texts["compare"] = "\n".join(f"{head} {cell}" for head, cell in zip(heads, cells))
    prefix = "validation " if split == "validation" else ""
    for where, text in texts.items():
        for key, name, factor in (
            ("accuracy", "accuracy", 100),
            ("r2", "R2", 1),
            ("roc_auc", "ROC AUC", 1),
        ):
            if key in expected:
                check_text(where, text, rf"^ *{prefix}{name} +(-?[\d.]+)", factor * expected[key])
    for where, name in (("status", "loss"), ("compare", "loss"), ("report", "training loss")):
        check_text(
            where, texts[where], rf"^ *{name} +([\d.]+)", result["evaluations"][-1]["train_loss"]
        )


warnings.simplefilter("ignore")  # probabilities with six digits do not add up to 1
path, split = sys.argv[1:]
labels = read_labels(path)
with open("run/result.json") as file:
    result = json.load(file)
with open("run/metrics.jsonl") as file:
    row = next(
        row
        for row in map(json.loads, file)
        if row["kind"] == "eval" and row["step"] == result["model"]["step"]
    )
evaluation = json.loads(dstrain("eval", "run", "--json"))
expected = (classification if "classes" in result else regression)(labels, path)
sources = {
    "result.json": result["model"],
    "metrics.jsonl": row,
    "eval": {**evaluation, **evaluation.get("class_means", {})},
    "compare": json.loads(dstrain("compare", "run", "--json"))["runs"][0]["model"],
}
for where, found in sources.items():
    assert (found["split"], found["samples"], found["step"]) == (
        split,
        len(labels),
        evaluation["step"],
    ), (where, found)
    assert ("roc_auc" in expected) == (found.get("roc_auc") is not None), (where, found)
    for key, value in expected.items():
        assert math.isclose(found[key], value, rel_tol=1e-4, abs_tol=1e-5), (
            where,
            key,
            found[key],
            value,
        )
check_texts(expected, split)
