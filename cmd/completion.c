/* dstrain completion: scripts for shells, from the tables of commands, flags and registries. */
#include <stdio.h>
#include <string.h>

#include "cmd/cli/flags_read.h"
#include "cmd/cli/output.h"
#include "cmd/commands.h"
#include "lib/base/buf.h"
#include "lib/base/memory.h"
#include "lib/base/scoped.h"
#include "lib/config/setting.h"
#include "runtime/job/job.h"

static const char *const shells[] = { "bash", "zsh", "fish", NULL };

/* Kinds of completion for an operand or the value of a flag. */
enum offer { OFFER_NOTHING, OFFER_FILES, OFFER_DIRECTORIES, OFFER_WORDS };

static enum offer offer_for(const struct flag *flag)
{
	if (flag->opt.choices || flag->completion == OPERAND_KEY ||
	    flag->completion == OPERAND_ENTRY)
		return OFFER_WORDS;
	if (flag->completion == OPERAND_DIRECTORY)
		return OFFER_DIRECTORIES;
	return flag->opt.type == OPT_TEXT ? OFFER_FILES : OFFER_NOTHING;
}

static enum offer offer_operand(const struct command *command)
{
	static const enum offer offers[] = { [OPERAND_NONE] = OFFER_NOTHING,
					     [OPERAND_FILE] = OFFER_FILES,
					     [OPERAND_DIRECTORY] = OFFER_DIRECTORIES,
					     [OPERAND_WORD] = OFFER_WORDS,
					     [OPERAND_CATEGORY] = OFFER_WORDS };

	return offers[command->operand_kind];
}

static void add_words(struct buf *out, const char *const *words)
{
	for (size_t i = 0; words && words[i]; i++)
		buf_addf(out, "%s%s", out->length ? " " : "", words[i]);
}

static void add_key(struct settings *keys, const char *prefix, const char *key, const char *end)
{
	SCOPED_FREE char *full = xasprintf("%s%s%s%s", prefix, prefix[0] ? "." : "", key, end);

	if (!settings_find(keys, full))
		settings_add(keys, full, SETTING_SCALAR, (struct location){ 0 });
}

/* Adds every recipe key in the form that --set takes: "train.epochs=". */
static void add_recipe_keys(struct buf *out)
{
	SCOPED(settings_release) struct settings keys = { 0 };

	for (const struct job_section *s = job_sections; s->prefix; s++) {
		for (const struct opt *row = s->options; row && row->key; row++)
			add_key(&keys, s->prefix, row->key, "=");
		if (!s->registry)
			continue;
		add_key(&keys, s->prefix, s->key, "=");
		for (size_t i = 0; s->registry->entries[i]; i++)
			for (const struct opt *row = s->registry->entries[i]->options;
			     row && row->key; row++)
				add_key(&keys, s->prefix, row->key, "=");
	}
	for (size_t i = 0; i < keys.count; i++)
		buf_addf(out, "%s%s", out->length ? " " : "", keys.entries[i].key);
}

static void add_entries(struct buf *out, const char *category)
{
	for (size_t i = 0; job_registries[i]; i++) {
		if (strcmp(job_registries[i]->category, category) != 0)
			continue;
		for (const struct entry *const *at = job_registries[i]->entries; *at; at++)
			buf_addf(out, "%s%s", out->length ? " " : "", (*at)->name);
	}
}

/* Words for OFFER_WORDS, separated by blanks; caller releases. */
static struct buf words_for(const struct flag *flag)
{
	struct buf words = { 0 };

	if (flag->completion == OPERAND_KEY)
		add_recipe_keys(&words);
	else if (flag->completion == OPERAND_ENTRY)
		add_entries(&words, flag->opt.key);
	else
		add_words(&words, flag->opt.choices);
	return words;
}

static struct buf words_operand(const struct command *command)
{
	struct buf words = { 0 };

	if (command->operand_kind == OPERAND_CATEGORY)
		for (size_t i = 0; job_registries[i]; i++)
			buf_addf(&words, "%s%s", i ? " " : "", job_registries[i]->category);
	else
		add_words(&words, command->words);
	return words;
}

static const struct command *next_command(size_t *i)
{
	while (commands[*i] && commands[*i]->hidden)
		(*i)++;
	return commands[*i] ? commands[(*i)++] : NULL;
}

/* Each shell's syntax, in the order of enum offer. Words go between the last two strings. */
static const char *const bash_offers[] = { "", "-f", "-d", "-W '", "'" };
static const char *const zsh_offers[] = { " ", "_files", "_files -/", "(", ")" };
static const char *const fish_offers[] = { " -x", " -r -F",
					   " -x -a '(__fish_complete_directories)'", " -x -a '",
					   "'" };

static void print_offer(const char *const *syntax, enum offer offer, const char *words)
{
	fputs(syntax[offer], stdout);
	if (offer == OFFER_WORDS)
		printf("%s%s", words, syntax[OFFER_WORDS + 1]);
}

static void bash_command(const struct command *command)
{
	SCOPED_BUF struct buf words = words_operand(command);

	printf("\t%s)\n\t\tcase $before in\n", command->name);
	for (const struct flag *f = NULL; (f = flags_next(command, f));) {
		SCOPED_BUF struct buf values = words_for(f);

		if (f->opt.type == OPT_BOOL)
			continue;
		printf("\t\t--%s", f->opt.key);
		if (f->letter)
			printf(" | -%c", f->letter);
		printf(") offer=(");
		print_offer(bash_offers, offer_for(f), buf_text(&values));
		printf(") ;;\n");
	}
	printf("\t\t*) offer=(");
	print_offer(bash_offers, offer_operand(command), buf_text(&words));
	printf(") flags='");
	for (const struct flag *f = NULL; (f = flags_next(command, f));)
		printf("--%s ", f->opt.key);
	printf("' ;;\n\t\tesac\n\t\t;;\n");
}

static void print_bash(void)
{
	const struct command *command;

	printf("# bash completion for dstrain; generated by `dstrain completion bash`\n"
	       "_dstrain() {\n"
	       "\tlocal word=${COMP_WORDS[COMP_CWORD]} before=${COMP_WORDS[COMP_CWORD - 1]}\n"
	       "\tlocal flags='' offer=()\n"
	       "\tif [ \"$COMP_CWORD\" -eq 1 ]; then\n\t\toffer=(-W '");
	for (size_t i = 0; (command = next_command(&i));)
		printf("%s ", command->name);
	printf("--help --version')\n\tfi\n"
	       "\t[ \"$COMP_CWORD\" -gt 1 ] && case ${COMP_WORDS[1]} in\n");
	for (size_t i = 0; (command = next_command(&i));)
		bash_command(command);
	printf("\tesac\n"
	       "\t[[ $word == -* && $flags ]] && offer=(-W \"$flags\")\n"
	       "\tcase \" ${COMP_WORDS[*]:0:COMP_CWORD} \" in\n"
	       "\t*' -- ') offer=(-c) ;;\n"
	       "\t*' -- '*) offer=(-f) ;;\n"
	       "\tesac\n"
	       "\tCOMPREPLY=()\n"
	       "\t[ ${#offer[@]} -eq 0 ] ||\n"
	       "\t\tmapfile -t COMPREPLY < <(compgen \"${offer[@]}\" -- \"$word\")\n"
	       "\t[[ ${COMPREPLY[0]} != *= ]] || compopt -o nospace\n"
	       "}\n"
	       "complete -o filenames -F _dstrain dstrain\n");
}

/* Inside single quotes; a backslash goes before each character of `special`. */
static void print_quoted(const char *text, const char *special, const char *quote)
{
	for (; *text; text++) {
		if (*text == '\'')
			printf("%s", quote);
		else
			printf("%s%c", strchr(special, *text) ? "\\" : "", *text);
	}
}

static void zsh_quoted(const char *text)
{
	print_quoted(text, ":[]\\", "'\\''");
}

static void zsh_flag(const struct flag *flag)
{
	SCOPED_BUF struct buf words = words_for(flag);

	printf(" \\\n\t\t\t");
	if (flag->letter)
		printf("'(-%c --%s)'{-%c,--%s}'", flag->letter, flag->opt.key, flag->letter,
		       flag->opt.key);
	else
		printf("'%s--%s", flag->repeat == FLAG_LIST ? "*" : "", flag->opt.key);
	printf("[");
	zsh_quoted(flag->opt.summary);
	printf("]");
	if (flag->opt.type != OPT_BOOL) {
		printf(":%s:", flag->metavar);
		print_offer(zsh_offers, offer_for(flag), buf_text(&words));
	}
	printf("'");
}

static void zsh_command(const struct command *command)
{
	SCOPED_BUF struct buf words = words_operand(command);

	printf("\t%s)\n\t\t_arguments%s", command->name,
	       command->command_usage ? " -S '*:command:_files'" : "");
	for (const struct flag *f = NULL; (f = flags_next(command, f));)
		zsh_flag(f);
	if (command->operand_kind != OPERAND_NONE) {
		printf(" \\\n\t\t\t'1:operand:");
		print_offer(zsh_offers, offer_operand(command), buf_text(&words));
		printf("'");
	}
	printf("\n\t\t;;\n");
}

static void print_zsh(void)
{
	const struct command *command;

	printf("#compdef dstrain\n# zsh completion for dstrain; generated by `dstrain completion "
	       "zsh`\n"
	       "_dstrain() {\n\tlocal -a commands=(\n");
	for (size_t i = 0; (command = next_command(&i));) {
		printf("\t\t'%s:", command->name);
		zsh_quoted(command->summary);
		printf("'\n");
	}
	printf("\t)\n\tif ((CURRENT == 2)); then\n\t\t_describe command "
	       "commands\n\t\treturn\n\tfi\n"
	       "\tshift words\n\t((CURRENT--))\n\tcase $words[1] in\n");
	for (size_t i = 0; (command = next_command(&i));)
		zsh_command(command);
	printf("\tesac\n}\nif [ \"$funcstack[1]\" = _dstrain ]; then\n\t_dstrain \"$@\"\n"
	       "else\n\tcompdef _dstrain dstrain\nfi\n");
}

static void fish_quoted(const char *text)
{
	print_quoted(text, "\\", "\\'");
}

static void fish_command(const struct command *command)
{
	SCOPED_BUF struct buf words = words_operand(command);

	printf("complete -c dstrain -n __fish_use_subcommand -f -a %s -d '", command->name);
	fish_quoted(command->summary);
	printf("'\n");
	if (command->operand_kind != OPERAND_NONE) {
		printf("complete -c dstrain -n '__fish_seen_subcommand_from %s'", command->name);
		print_offer(fish_offers, offer_operand(command), buf_text(&words));
		printf("\n");
	}
	for (const struct flag *f = NULL; (f = flags_next(command, f));) {
		SCOPED_BUF struct buf values = words_for(f);

		printf("complete -c dstrain -n '__fish_seen_subcommand_from %s' -l %s",
		       command->name, f->opt.key);
		if (f->letter)
			printf(" -s %c", f->letter);
		if (f->opt.type != OPT_BOOL)
			print_offer(fish_offers, offer_for(f), buf_text(&values));
		printf(" -d '");
		fish_quoted(f->opt.summary);
		printf("'\n");
	}
}

static void print_fish(void)
{
	const struct command *command;

	printf("# fish completion for dstrain; generated by `dstrain completion fish`\n"
	       "complete -c dstrain -n __fish_use_subcommand -l help -d 'show the commands'\n"
	       "complete -c dstrain -n __fish_use_subcommand -l version -d 'show the version'\n");
	for (size_t i = 0; (command = next_command(&i));)
		fish_command(command);
}

static int completion(const struct flags *flags)
{
	static void (*const print[])(void) = { print_bash, print_zsh, print_fish };

	for (size_t i = 0; shells[i]; i++) {
		if (strcmp(flags->operands[0], shells[i]) == 0) {
			print[i]();
			return EXIT_DONE;
		}
	}
	return output_misuse("unsupported shell '%s'; use bash, zsh or fish", flags->operands[0]);
}

static const struct help_item completion_examples[] = {
	{ "completion bash > ~/.local/share/bash-completion/completions/dstrain",
	  "Enable completion in bash" },
	{ "completion zsh > ~/.zfunc/_dstrain", "Enable completion in zsh" },
	{ "completion fish > ~/.config/fish/completions/dstrain.fish",
	  "Enable completion in fish" },
	{ 0 },
};

const struct command completion_command = {
	.name = "completion",
	.operands = "bash|zsh|fish",
	.least = 1,
	.most = 1,
	.operand_kind = OPERAND_WORD,
	.words = shells,
	.summary = "Print a shell completion script",
	.details = "The script completes commands, flags, file names and recipe keys.",
	.examples = completion_examples,
	.manual = "dstrain",
	.run = completion,
};
