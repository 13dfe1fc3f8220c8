/* Gives the columns of the first training file the roles that the recipe names. */
#ifndef DSTRAIN_RUNTIME_DATA_TABLE_FRAME_ROLES_H
#define DSTRAIN_RUNTIME_DATA_TABLE_FRAME_ROLES_H

struct error;
struct frame;
struct table_params;

/* Finds the label, applies the recipe's options, and assigns slots. Columns that are already
 * omitted stay omitted unless the recipe names them. */
int frame_choose_roles(struct frame *frame, const struct table_params *params, struct error *err);

#endif
