/* usage: regret TRUE MEASURED. Prints the struct regret of two links files. */
#include <stdio.h>

#include "lib/config/setting.h"
#include "lib/links/links_file.h"
#include "tests/support/regret.h"

#define SEARCH_S 1.0 /* the default of `dstrain plan` */

int main(int argc, char **argv)
{
	SCOPED(problems_release) struct problems problems = { 0 };
	SCOPED(links_release) struct links truth = { 0 }, measured = { 0 };
	struct regret regret;
	struct error err;

	if (argc != 3) {
		fprintf(stderr, "usage: regret TRUE MEASURED\n");
		return 2;
	}
	if (links_load(&truth, NULL, argv[1], NULL, &problems, &err) < 0 ||
	    links_load(&measured, NULL, argv[2], NULL, &problems, &err) < 0) {
		fprintf(stderr, "regret: %s\n", err.text);
		return 1;
	}
	regret = regret_of(&truth, &measured, SEARCH_S);
	printf("%f %f\n", regret.bsp, regret.ds_sync);
	return 0;
}
