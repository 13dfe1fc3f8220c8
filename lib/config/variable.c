/* Lists of environment variables. */
#include "lib/config/variable.h"

#include <string.h>

#define LETTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz_"

size_t variable_name_length(const char *text)
{
	return strspn(text, LETTERS) ? strspn(text, LETTERS "0123456789") : 0;
}

bool variable_is_assignment(const char *text)
{
	size_t length = variable_name_length(text);

	return length && text[length] == '=';
}

size_t variable_find(char *const *entries, size_t count, const char *variable)
{
	size_t length = strcspn(variable, "="), i = 0;

	while (i < count &&
	       (strcspn(entries[i], "=") != length || memcmp(entries[i], variable, length) != 0))
		i++;
	return i;
}
