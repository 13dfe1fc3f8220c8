/* Tables of fields: a record survives a message and JSON, and missing keys get their fallbacks. */
#include "tests/support/unit.h"

#include "lib/base/fields.h"
#include "lib/base/scoped.h"
#include "lib/base/wire.h"

struct sample {
	bool on;
	uint16_t port;
	uint32_t world;
	uint64_t step;
	double rate;
	char *name;
};

static const struct field fields[] = {
	JSON_FIELD(sample, on, "on", .optional = true),
	JSON_FIELD(sample, port, "port", .fallback = 22),
	JSON_FIELD(sample, world, "ranks"),
	JSON_FIELD(sample, step, "step"),
	JSON_FIELD(sample, rate, "rate", .fallback = 0.25),
	JSON_FIELD(sample, name, "name", .optional = true),
	{ 0 },
};

static char name[] = "a";
static const struct sample given = { true, 65535, 70000, 1ULL << 40, 0.5, name };
static const char printed[] = "{\"on\":true,\"port\":65535,\"ranks\":70000,"
			      "\"step\":1099511627776,\"rate\":0.5,\"name\":\"a\"}";

static void assert_json(const struct sample *sample, const char *expected)
{
	SCOPED_JSON struct json *json = json_object_new();
	SCOPED_BUF struct buf text = { 0 };

	fields_add_json(json, fields, sample);
	json_print(json, 0, &text);
	assert_string_equal(buf_text(&text), expected);
}

static void a_record_survives_a_message(void **state)
{
	SCOPED_BUF struct buf message = { 0 };
	struct sample read;
	struct wire wire;

	(void)state;
	fields_put(&message, fields, &given);
	wire = wire_reader(message.data, message.length);
	fields_get(&read, fields, &wire);
	assert_false(wire.failed || wire.left);
	assert_json(&read, printed);
	fields_release(&read, fields);
}

static void a_record_survives_json(void **state)
{
	SCOPED_JSON struct json *json = json_object_new();
	struct sample read;

	(void)state;
	fields_add_json(json, fields, &given);
	fields_get_json(&read, fields, json);
	assert_json(&read, printed);
	fields_release(&read, fields);
}

static void missing_keys_get_fallbacks_and_optional_members_are_omitted(void **state)
{
	SCOPED_JSON struct json *json = json_object_new();
	struct sample read = given;

	(void)state;
	fields_get_json(&read, fields, json);
	assert_json(&read, "{\"port\":22,\"ranks\":0,\"step\":0,\"rate\":0.25}");
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_record_survives_a_message),
		cmocka_unit_test(a_record_survives_json),
		cmocka_unit_test(missing_keys_get_fallbacks_and_optional_members_are_omitted),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
