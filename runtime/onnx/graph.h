/* Builds an ONNX graph and writes it to a file. The graph owns the names of its values. */
#ifndef DSTRAIN_RUNTIME_ONNX_GRAPH_H
#define DSTRAIN_RUNTIME_ONNX_GRAPH_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "runtime/model/batch.h"

struct error;
struct graph;

enum { GRAPH_FLOAT = 1 }; /* float, as the target type of Cast */

struct graph *graph_new(void);
void graph_free(struct graph *graph); /* may be NULL */

/* Shapes describe one sample; a dynamic batch dimension is prepended. */
const char *graph_input(struct graph *graph, const char *name, const struct shape *shape,
			bool integers);
void graph_output(struct graph *graph, const char *name, const char *value,
		  const struct shape *shape);

/* Constants. Floats are borrowed until the graph is freed. */
const char *graph_floats(struct graph *graph, const char *name, const struct shape *shape,
			 const float *x);
const char *graph_float(struct graph *graph, float x); /* a scalar */
const char *graph_integers(struct graph *graph, const int64_t *x, size_t count);
/* Allocates memory for constants, which is freed with the graph. */
void *graph_memory(struct graph *graph, size_t bytes);

/* Adds an operator with up to three inputs (NULL if unused), and returns its output. */
const char *graph_node(struct graph *graph, const char *operator, const char * a, const char *b,
		       const char *c);
/* Like graph_node, with any number of inputs. */
const char *graph_node_of(struct graph *graph, const char *operator, const char * const * inputs,
			  size_t count);
/* Set attributes of the most recently added operator. */
void graph_set_integer(struct graph *graph, const char *name, int64_t value);
void graph_set_integers(struct graph *graph, const char *name, const int64_t *values, size_t count);
void graph_set_float(struct graph *graph, const char *name, double value);

void graph_set_property(struct graph *graph, const char *key, const char *value);
/* Replaces the file at `path`. */
int graph_write(const struct graph *graph, const char *path, struct error *err);

#endif
