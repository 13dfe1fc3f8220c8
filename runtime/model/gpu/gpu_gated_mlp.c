/* Feed-forward block with SwiGLU or GEGLU on a GPU; see layer_gated_mlp.c. */
#include "runtime/model/gpu/gpu_projection.h"
#include "runtime/model/gpu_layer.h"
#include "runtime/model/layers/gated_mlp.h"

static void launch_glu(const struct gated *g, enum gpu_kernel kernel)
{
	gpu_launch_quads(g->call->gpu, kernel, g->count,
			 &(struct glu_call){ g->gate, g->up, g->product, g->count, g->gelu });
}

static void gated_mlp_forward(const struct layer_call *call)
{
	struct gated g = gated_of(call);

	gpu_projection_forward(gated_projection(&g, GATE), call->in, g.gate);
	gpu_projection_forward(gated_projection(&g, UP), call->in, g.up);
	launch_glu(&g, GPU_glu);
	gpu_project(gated_projection(&g, DOWN), gpu_array(g.product, false),
		    gpu_array(call->out, false), call->residual);
}

static void gated_mlp_backward(const struct layer_call *call)
{
	struct gated g = gated_of(call);

	launch_glu(&g, GPU_glu);
	gpu_projection_backward(gated_projection(&g, DOWN), g.product, call->dout, g.product);
	launch_glu(&g, GPU_glu_backward);
	gpu_projection_backward(gated_projection(&g, GATE), call->in, g.gate, call->din);
	gpu_projection_backward(gated_projection(&g, UP), call->in, g.up, call->din);
}

const struct gpu_layer gpu_layer_gated_mlp = { .name = "gated_mlp",
					       .accumulates = true,
					       .adds_residual = true,
					       .forward = gated_mlp_forward,
					       .backward = gated_mlp_backward };
