/* The output of `dstrain plan --auto`. */
#ifndef DSTRAIN_CMD_PLAN_PLAN_AUTO_H
#define DSTRAIN_CMD_PLAN_PLAN_AUTO_H

struct choice_env;
struct choices;
struct json;
struct plan_list;
struct table;

/* `choices` is the result of choice_search for `env`. */
void plan_auto_table(struct table *table, const struct choices *choices);
void plan_auto_print_choice(const struct choices *choices, const struct choice_env *env,
			    const struct plan_list *plans);
void plan_auto_print_legend(void);
/* Adds "decision" and "alternatives". */
void plan_auto_add_json(struct json *to, const struct choices *choices,
			const struct choice_env *env);

#endif
