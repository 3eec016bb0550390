package family

import "github.com/dlnode/dlnode/nn"

func init() { register("dinov2", dinov2) }

// dinov2 describes DINOv2 (Oquab et al. 2024): a vision transformer with layer scale, for images of any size. Its embedding is that of
// the class token, and its classifier also takes the mean of the patches.
func dinov2(d *directory, n *network) {
	c, base := d.config, n.base("dinov2.")
	c.harmless(backboneKeys...)
	c.harmless("drop_path_rate", "layerscale_value", "use_mask_token")
	c.only("use_swiglu_ffn", false)
	n.imageProcessor(d, "Bit")
	width := c.size("hidden_size", 768)
	n.visionTransformer(c, visionTransformer{
		patch: c.size("patch_size", 14), width: width, intermediate: width * c.between("mlp_ratio", 4, 1, 64),
		epsilon: get(c, "layer_norm_eps", 1e-6), layerScale: true, base: base,
		attentionNorm: "norm1", feedForwardNorm: "norm2", up: "mlp.fc1", down: "mlp.fc2",
	})
	n.unused(base + "embeddings.mask_token")
	if n.Head == Embedding {
		n.exportAs("Dinov2Model")
		n.add(nn.NewTokenPooling("first"))
		return
	}
	n.exportAs("Dinov2ForImageClassification")
	n.add(nn.NewConcat(
		[]nn.LayerSpec{nn.NewTokenPooling("first")},
		[]nn.LayerSpec{&nn.Cropping1D{Cropping: nn.Border{1, 0}}, &nn.GlobalAveragePooling1D{}},
	))
	n.classifier("classifier")
}
