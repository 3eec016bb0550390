package family

import (
	"fmt"
	"slices"

	"github.com/dlnode/dlnode/nn"
)

func init() { register("resnet", resnet) }

// resnet describes the ResNets of transformers (He et al. 2016).
func resnet(d *directory, n *network) {
	c, base := d.config, n.base("resnet.")
	c.harmless(backboneKeys...)
	c.only("hidden_act", "relu")
	n.imageProcessor(d, "ConvNext")
	r := residualNetwork{
		stem: c.size("embedding_size", 64), bottleneck: c.oneOf("layer_type", "bottleneck", "basic", "bottleneck") == "bottleneck",
		strideFirstStage: get(c, "downsample_in_first_stage", false), strideFirstConv: get(c, "downsample_in_bottleneck", false),
		modules: func(stage, block, i int) (conv, norm string) {
			name := fmt.Sprintf("encoder.stages.%d.layers.%d.layer.%d", stage, block, i)
			switch {
			case stage == stemStage:
				name = "embedder.embedder"
			case i == shortcutConv:
				name = fmt.Sprintf("encoder.stages.%d.layers.%d.shortcut", stage, block)
			}
			return base + name + ".convolution", base + name + ".normalization"
		},
	}
	r.depths, r.widths = c.stages("depths", "hidden_sizes", []int{3, 4, 6, 3}, []int{256, 512, 1024, 2048})
	n.residualNetwork(r)
	if n.Head == Embedding {
		n.exportAs("ResNetModel")
		return
	}
	n.exportAs("ResNetForImageClassification")
	n.classifier("classifier.1")
}

// backboneKeys lists the settings that apply only if transformers uses a model as the backbone of another.
var backboneKeys = []string{"out_features", "out_indices", "stage_names", "apply_layernorm", "reshape_hidden_states"}

// stages returns the number of blocks and the number of channels in each stage of a ResNet.
func (s *settings) stages(depthsKey, widthsKey string, depths, widths []int) (_, _ []int) {
	const limit = 100
	depths, widths = get(s, depthsKey, depths), get(s, widthsKey, widths)
	switch {
	case len(depths) == 0 || len(depths) > limit || slices.Min(depths) < 1 || slices.Max(depths) > limit:
		s.reject(depthsKey, "a list of integers from 1 to %d", limit)
	case len(widths) != len(depths) || slices.Min(widths) < 1 || slices.Max(widths) > maxSize:
		s.reject(widthsKey, "%d positive integers, one for each of %s", len(depths), depthsKey)
	default:
		return depths, widths
	}
	return nil, nil
}

// residualNetwork describes a ResNet.
type residualNetwork struct {
	stem             int   // channels
	depths, widths   []int // blocks and output channels of each stage
	bottleneck       bool  // a block has three convolutions, the first two with a quarter of its channels
	strideFirstStage bool  // the first stage halves the image, as the others do
	strideFirstConv  bool  // a bottleneck halves the image in its first convolution, and not in its second

	// modules returns the published names of convolution i of a block, and of its batch normalization. All count from 0.
	modules func(stage, block, i int) (conv, norm string)
}

// Special arguments of residualNetwork.modules.
const (
	stemStage    = -1
	shortcutConv = -1
)

// convolution is the geometry of a square convolution.
type convolution struct{ filters, size, stride int }

// residualNetwork adds the layers of a ResNet up to its global average.
func (n *network) residualNetwork(r residualNetwork) {
	conv, norm := r.modules(stemStage, 0, 0)
	n.add(n.convNorm("stem", conv, norm, convolution{r.stem, 7, 2})...)
	pool := nn.NewMaxPooling2D(nn.Pair{3, 3})
	pool.Strides = nn.Pair{2, 2}
	n.add(nn.NewActivation("relu"), zeroPadding(1), pool) // no value is below the zeros of the padding
	channels := r.stem
	for stage, width := range r.widths {
		for block := range r.depths[stage] {
			stride := 1
			if block == 0 && (stage > 0 || r.strideFirstStage) {
				stride = 2
			}
			n.residualBlock(r, stage, block, stride, channels)
			channels = width
		}
	}
	n.add(&nn.GlobalAveragePooling2D{})
	n.LoraLayers = []string{"stage_*_conv"}
}

// residualBlock adds a block whose input has the given number of channels.
func (n *network) residualBlock(r residualNetwork, stage, block, stride, channels int) {
	width := r.widths[stage]
	convs := []convolution{{width, 3, stride}, {width, 3, 1}}
	if r.bottleneck {
		convs = []convolution{{width / 4, 1, 1}, {width / 4, 3, stride}, {width, 1, 1}}
		if r.strideFirstConv {
			convs[0].stride, convs[1].stride = stride, 1
		}
	}
	b := nn.NewResidual()
	b.Name = fmt.Sprintf("stage_%d_%s", stage, blockName(block))
	for i, c := range convs {
		if i > 0 {
			b.Layers = append(b.Layers, nn.NewActivation("relu"))
		}
		conv, norm := r.modules(stage, block, i)
		b.Layers = append(b.Layers, n.convNorm(fmt.Sprintf("%s_%d", b.Name, i), conv, norm, c)...)
	}
	if stride > 1 || channels != width {
		conv, norm := r.modules(stage, block, shortcutConv)
		b.Shortcut = n.convNorm(b.Name+"_shortcut", conv, norm, convolution{width, 1, stride})
	}
	n.add(b, nn.NewActivation("relu"))
}

// convNorm returns a convolution and a batch normalization with PyTorch's padding and defaults, and adds their tensors to the table.
func (n *network) convNorm(name, theirConv, theirNorm string, c convolution) []nn.LayerSpec {
	conv, norm := nn.NewConv2D(c.filters, nn.Pair{c.size, c.size}, "linear"), nn.NewBatchNormalization()
	conv.Name, conv.Strides, conv.UseBias = name+"_conv", nn.Pair{c.stride, c.stride}, false
	norm.Name, norm.Epsilon, norm.Momentum = name+"_bn", 1e-5, 0.9
	n.tensor(theirConv+".weight", convAxes, conv.Name+"/kernel")
	n.norm(theirNorm, norm.Name)
	n.tensor(theirNorm+".running_mean", nil, norm.Name+"/moving_mean")
	n.tensor(theirNorm+".running_var", nil, norm.Name+"/moving_variance")
	n.unused(theirNorm + ".num_batches_tracked")
	if c.size > 1 && c.stride > 1 { // "same" would pad unevenly
		return []nn.LayerSpec{zeroPadding(c.size / 2), conv, norm}
	}
	conv.Padding = "same"
	return []nn.LayerSpec{conv, norm}
}

func zeroPadding(n int) nn.LayerSpec { return &nn.ZeroPadding2D{Padding: nn.Borders{{n, n}, {n, n}}} }
