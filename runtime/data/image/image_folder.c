/* Lists a folder that has one subfolder per class, in the order of torchvision's ImageFolder. */
#include "runtime/data/image/image_folder.h"

#include <stdlib.h>
#include <string.h>

#include "lib/base/memory.h"

/* A path below the root, with the lengths of its first folder and of all its folders. */
struct sort_key {
	char *name;
	size_t class_length, folders_length;
};

static struct sort_key key_of(char *name)
{
	const char *last = strrchr(name, '/');

	return (struct sort_key){ name, last ? strcspn(name, "/") : 0,
				  last ? (size_t)(last - name) : 0 };
}

static int compare_prefixes(const char *a, size_t a_length, const char *b, size_t b_length)
{
	int order = memcmp(a, b, a_length < b_length ? a_length : b_length);

	return order ? order : (a_length > b_length) - (a_length < b_length);
}

static int compare_names(const void *first, const void *second)
{
	struct sort_key a = key_of(*(char *const *)first), b = key_of(*(char *const *)second);
	int order = compare_prefixes(a.name, a.class_length, b.name, b.class_length);

	if (order == 0)
		order = compare_prefixes(a.name, a.folders_length, b.name, b.folders_length);
	return order ? order : strcmp(a.name, b.name);
}

static void assign_label(struct image_folder *folder, size_t i, struct sort_key key)
{
	size_t count = folder->class_count;
	const char *last = count ? folder->classes[count - 1] : "";

	if (key.class_length == 0) {
		folder->loose++;
		return;
	}
	if (compare_prefixes(last, strlen(last), key.name, key.class_length) != 0)
		ARRAY_APPEND(folder->classes, folder->class_count,
			     xstrndup(key.name, key.class_length));
	folder->labels[i] = (uint32_t)(folder->class_count - 1);
}

int image_folder_list(struct image_folder *out, const char *root, struct error *err)
{
	struct folder *files = &out->files;

	*out = (struct image_folder){ 0 };
	if (folder_list(files, root, err) < 0)
		return -1;
	if (files->count == 0)
		return 0;
	out->labels = xcalloc(files->count, sizeof(*out->labels));
	/* While they are sorted, the pointers skip the root. */
	for (size_t i = 0; i < files->count; i++)
		files->paths[i] += files->root_length;
	qsort(files->paths, files->count, sizeof(*files->paths), compare_names);
	for (size_t i = 0; i < files->count; i++) {
		assign_label(out, i, key_of(files->paths[i]));
		files->paths[i] -= files->root_length;
	}
	return 0;
}

const char *image_folder_name(const struct image_folder *folder, size_t i)
{
	return folder->files.paths[i] + folder->files.root_length;
}

void image_folder_release(struct image_folder *folder)
{
	texts_free(folder->classes, folder->class_count);
	free(folder->labels);
	folder_release(&folder->files);
	*folder = (struct image_folder){ 0 };
}
