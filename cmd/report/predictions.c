/* Runs do not store predictions, so the report evaluates the model again. A child process does
 * that, so that a large model or invalid data costs only a chart. */
#include "cmd/report/predictions.h"

#include <math.h>
#include <string.h>

#include "cmd/report/subject.h"
#include "lib/base/error.h"
#include "lib/base/json.h"
#include "lib/base/scoped.h"
#include "lib/system/child.h"

#define TIMEOUT_S 60.0
#define ROUNDING  0.02 /* of the loss, which the run may have computed in bfloat16 */

/* Early runs have no record of their files, so only the scores can reveal other data. */
static int check_scores(const struct json *now, const struct json *then, struct error *err)
{
	double loss = json_get_real(now, "loss", NAN), before = json_get_real(then, "loss", NAN);
	uint64_t step = json_get_count(now, "step", 0), samples = json_get_count(now, "samples", 0);

	if (step != json_get_count(then, "step", step))
		return error_set(err, "the model that the run evaluated has no checkpoint");
	if (samples != json_get_count(then, "samples", samples) ||
	    fabs(loss - before) > ROUNDING * fmax(fabs(before), ROUNDING))
		return error_set(err, "the model's scores differ from those of the run, so the "
				      "test data may have changed");
	return 0;
}

static struct json *run_eval(const struct subject *subject, struct error *err)
{
	char program[] = "/proc/self/exe", eval[] = "eval", json[] = "--json", quiet[] = "--quiet";
	char *argv[] = { program, eval, subject->run.dir, json, quiet, NULL };
	SCOPED_BUF struct buf output = { 0 };
	struct error why;
	const char *message;

	if (child_run(argv, TIMEOUT_S, &output, &why) == 0)
		return json_parse(output.data, output.length, err);
	message = strstr(why.text, "error: ");
	message = message ? message + strlen("error: ") : why.text;
	/* A remedy follows the semicolon, but its flags are those of eval. */
	error_set(err, "cannot evaluate the model again: %.*s", (int)strcspn(message, ";"),
		  message);
	return NULL;
}

struct json *predictions_json(const struct subject *subject)
{
	const struct json *facts = subject->run.facts;
	struct json *json;
	struct error err;

	if (subject->run.live || settings_has(&subject->recipe, "model.script") ||
	    (!json_get(facts, "classes") && isnan(json_get_real(facts, "r2", NAN))))
		return NULL;
	json = run_eval(subject, &err);
	if (json && check_scores(json, subject_model(subject), &err) == 0) {
		json_remove(json, "model"); /* a path on this machine */
		return json;
	}
	json_free(json);
	json = json_object_new();
	json_add_text(json, "missing", err.text);
	return json;
}
