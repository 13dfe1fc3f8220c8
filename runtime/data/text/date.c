/* Recognises dates and times in table cells. */
#include "runtime/data/text/date.h"

#include <ctype.h>
#include <string.h>
#include <strings.h>

/* True if the word is one of `names`, or at least its first three letters. */
static bool abbreviates(const char *word, size_t length, const char *names)
{
	for (size_t whole; *names; names += whole + (names[whole] != '\0')) {
		whole = strcspn(names, " ");
		if (length <= whole && (length == whole || length >= 3) &&
		    strncasecmp(word, names, length) == 0)
			return true;
	}
	return false;
}

/* True for dates such as "4 Oct 2024" and "Friday, October 4th, 2024 9:30 pm". */
static bool has_month(const char *text)
{
	static const char months[] = "january february march april may june july august september "
				     "october november december",
			  others[] = "monday tuesday wednesday thursday friday saturday sunday "
				     "st nd rd th of at am pm t z utc gmt cet cest est edt pst pdt";
	bool month = false;

	for (size_t length; *text; text += length ? length : 1) {
		for (length = 0; isalpha((unsigned char)text[length]);)
			length++;
		if (length && abbreviates(text, length, months))
			month = true;
		else if (length ? !abbreviates(text, length, others)
				: !isdigit((unsigned char)*text) && !strchr(" ,-/:.+'", *text))
			return false;
	}
	return month;
}

bool date_in_words(const char *text)
{
	/* U+5E74 is "year" in Chinese and Japanese. */
	if (strspn(text, "0123456789") == 4 && strncmp(text + 4, "\u5e74", 3) == 0)
		return strpbrk(text + 4, "0123456789") != NULL;
	return strpbrk(text, "0123456789") && has_month(text);
}

/* True if the first numbers can be a time, or a day, month and year in any usual order. IP
 * addresses, telephone numbers and most IDs cannot. */
static bool has_date_fields(const char *text)
{
	size_t small = 0, years = 0, first = strspn(text, "0123456789");

	if (text[first] == ':' || (first == 8 && strchr(text, ':'))) /* 20241004T09:30:00 */
		return true;
	for (size_t i = 0; i < 3; i++) {
		size_t length = strspn(text += strcspn(text, "0123456789"), "0123456789");

		if (length == 0 || length == 3 || length > 4 || (length == 4 && i == 1))
			return false;
		years += length == 4;
		small += length <= 2 && (length == 1 || strncmp(text, "31", 2) <= 0);
		text += length;
	}
	return years <= 1 && small >= 2 && !(text[0] == '.' && isdigit((unsigned char)text[1]));
}

bool date_matches(const char *text)
{
	size_t digits = 0, marks = 0, length = strlen(text), first = strspn(text, "0123456789");

	for (const char *at = text; *at; at++) {
		digits += isdigit((unsigned char)*at) != 0;
		marks += strchr("-/:.", *at) != NULL;
	}
	if (marks == 1 && digits + 1 == length && length == first + 3) /* 2024-10, 9:30 */
		return first == 4 ? text[4] == '-' : first > 0 && text[first] == ':';
	return (first && marks > 1 && digits > 3 && digits + marks + 4 >= length &&
		has_date_fields(text)) ||
	       date_in_words(text);
}
