package family

import (
	"fmt"

	"github.com/dlnode/dlnode/nn"
)

func init() { register("vit", vit) }

// vit describes the Vision Transformer (Dosovitskiy et al. 2021). Its embedding is that of the class token.
func vit(d *directory, n *network) {
	c := d.config
	c.harmless("encoder_stride", "pooler_act", "pooler_output_size")
	if steps, side := n.imageProcessor(d, "ViT"), c.size("image_size", 224); steps.Height != side || steps.Width != side {
		d.fail(fmt.Errorf("%s: images of %d × %d pixels do not match image_size in %s (%d)", processorFile, steps.Height, steps.Width, ConfigFile, side))
	}
	n.visionTransformer(c, visionTransformer{
		patch: c.size("patch_size", 16), width: c.size("hidden_size", 768), intermediate: c.size("intermediate_size", 3072),
		epsilon: get(c, "layer_norm_eps", 1e-12), base: n.base("vit."),
		attentionNorm: "layernorm_before", feedForwardNorm: "layernorm_after", up: "intermediate.dense", down: "output.dense",
	})
	n.add(nn.NewTokenPooling("first"))
	if n.Head == Embedding {
		n.exportAs("ViTModel")
		n.unused("pooler.dense.weight", "pooler.dense.bias")
		return
	}
	n.exportAs("ViTForImageClassification")
	n.classifier("classifier")
}

// visionTransformer describes a pre-norm transformer encoder over the patches of an image.
type visionTransformer struct {
	patch, width, intermediate int
	epsilon                    float64
	layerScale                 bool

	// The published names: the prefix of all tensors, and the modules in a block.
	base, attentionNorm, feedForwardNorm, up, down string
}

// visionTransformer adds the embeddings, the blocks and the last normalization. It reads the settings that ViT and DINOv2 share.
func (n *network) visionTransformer(c *settings, v visionTransformer) {
	c.harmless("hidden_dropout_prob", "attention_probs_dropout_prob")
	c.only("qkv_bias", true)
	heads, activation := c.heads("num_attention_heads", v.width), c.activation("hidden_act", "gelu")
	n.patchEmbedding(v, c.between("image_size", 224, v.patch, maxSize)/v.patch)
	for i := range c.count("num_hidden_layers", 12) {
		b := nn.NewTransformerEncoder(v.intermediate, heads)
		b.Name, b.Activation, b.LayerNormEpsilon, b.Dropout = blockName(i), activation, v.epsilon, n.dropout
		b.NormalizeFirst, b.LayerScale = true, v.layerScale
		n.add(b)
		theirs := fmt.Sprintf("%sencoder.layer.%d.", v.base, i)
		n.norm(theirs+v.attentionNorm, b.Name+"/self_attention_layer_norm")
		for _, projection := range []string{"query", "key", "value"} {
			n.linear(theirs+"attention.attention."+projection, b.Name+"/self_attention_layer/"+projection)
		}
		n.linear(theirs+"attention.output.dense", b.Name+"/self_attention_layer/attention_output")
		n.norm(theirs+v.feedForwardNorm, b.Name+"/feedforward_layer_norm")
		n.linear(theirs+v.up, b.Name+"/feedforward_intermediate_dense")
		n.linear(theirs+v.down, b.Name+"/feedforward_output_dense")
		if v.layerScale {
			n.tensor(theirs+"layer_scale1.lambda1", nil, b.Name+"/self_attention_layer_scale/gamma")
			n.tensor(theirs+"layer_scale2.lambda1", nil, b.Name+"/feedforward_layer_scale/gamma")
		}
	}
	n.norms = norms{epsilon: v.epsilon, bias: true}
	n.addNorm(v.base+"layernorm", "final_norm")
}

// patchEmbedding adds the layers that turn an image into a sequence. The position embeddings are those of grid × grid patches.
func (n *network) patchEmbedding(v visionTransformer, grid int) {
	patches, positions := nn.NewConv2D(v.width, nn.Pair{v.patch, v.patch}, "linear"), nn.NewPatchPositionEmbedding()
	patches.Name, patches.Strides = "patches", patches.KernelSize
	positions.Name, positions.GridSize = "embeddings", nn.Pair{grid, grid}
	n.add(patches, positions)
	n.addDropout()
	theirs := v.base + "embeddings."
	n.tensor(theirs+"patch_embeddings.projection.weight", convAxes, "patches/kernel")
	n.tensor(theirs+"patch_embeddings.projection.bias", nil, "patches/bias")
	n.tensor(theirs+"cls_token", nil, "embeddings/class_token")
	n.tensor(theirs+"position_embeddings", nil, "embeddings/position_embedding")
}
