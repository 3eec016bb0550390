package training

import (
	"fmt"

	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

// graph collects the layers of a published network. Each takes the output of the one before it, unless it names
// another. The peers have these networks from torchvision, so that their layers are those of the papers.
type graph struct {
	layers []job.Section
	names  int
}

func (g *graph) add(l ...job.Section) { g.layers = append(g.layers, l...) }

// mark gives the last output a name that later layers use.
func (g *graph) mark() string {
	g.names++
	l := nn.NewActivation("linear")
	l.Name = fmt.Sprintf("out%d", g.names)
	g.add(l)
	return l.Name
}

// norm adds a layer without a bias, batch normalization, and an activation unless it is "".
func (g *graph) norm(l job.Section, activation string) {
	g.add(l, nn.NewBatchNormalization())
	if activation != "" {
		g.add(nn.NewActivation(activation))
	}
}

func (g *graph) conv(from string, filters, size, stride int, activation string) {
	c := nn.NewConv2D(filters, nn.Pair{size, size}, "linear")
	c.Padding, c.Strides, c.UseBias, c.Inputs = "same", nn.Pair{stride, stride}, false, nn.Names(from)
	g.norm(c, activation)
}

// join adds two outputs, or multiplies them.
func (g *graph) join(a, b string, multiply bool) {
	place := nn.Place{Inputs: nn.NamesOf(a, b)}
	if multiply {
		g.add(&nn.Multiply{Place: place})
	} else {
		g.add(&nn.Add{Place: place})
	}
}

// resNet18 is the network of He et al. 2016. For 32×32 images its first layer has a window of 3×3 and no
// pooling after it.
func resNet18() []job.Section {
	g := new(graph)
	g.conv("", 64, 3, 1, "relu")
	for i, filters := range []int{64, 128, 256, 512} {
		for block := range 2 {
			in, stride := g.mark(), 1
			shortcut := in
			if i > 0 && block == 0 {
				stride = 2
				g.conv(in, filters, 1, stride, "")
				shortcut = g.mark()
			}
			g.conv(in, filters, 3, stride, "relu")
			g.conv("", filters, 3, 1, "")
			g.join(g.mark(), shortcut, false)
			g.add(nn.NewActivation("relu"))
		}
	}
	g.add(&nn.GlobalAveragePooling2D{}, nn.NewDense(10, "softmax"))
	return g.layers
}

// mobileNetV3 is MobileNetV3-Large of Howard et al. 2019, table 1, without dropout.
func mobileNetV3() []job.Section {
	g := new(graph)
	g.conv("", 16, 3, 2, "hard_swish")
	channels := 16
	for _, b := range []struct {
		size, wide, filters int
		squeeze             bool
		activation          string
		stride              int
	}{
		{3, 16, 16, false, "relu", 1}, {3, 64, 24, false, "relu", 2}, {3, 72, 24, false, "relu", 1},
		{5, 72, 40, true, "relu", 2}, {5, 120, 40, true, "relu", 1}, {5, 120, 40, true, "relu", 1},
		{3, 240, 80, false, "hard_swish", 2}, {3, 200, 80, false, "hard_swish", 1},
		{3, 184, 80, false, "hard_swish", 1}, {3, 184, 80, false, "hard_swish", 1},
		{3, 480, 112, true, "hard_swish", 1}, {3, 672, 112, true, "hard_swish", 1},
		{5, 672, 160, true, "hard_swish", 2}, {5, 960, 160, true, "hard_swish", 1}, {5, 960, 160, true, "hard_swish", 1},
	} {
		in := g.mark()
		if b.wide != channels {
			g.conv("", b.wide, 1, 1, b.activation)
		}
		c := nn.NewDepthwiseConv2D(nn.Pair{b.size, b.size}, "linear")
		c.Padding, c.Strides, c.UseBias = "same", nn.Pair{b.stride, b.stride}, false
		g.norm(c, b.activation)
		if b.squeeze {
			g.squeeze(b.wide)
		}
		g.conv("", b.filters, 1, 1, "")
		if b.stride == 1 && b.filters == channels {
			g.join(g.mark(), in, false)
		}
		channels = b.filters
	}
	g.conv("", 960, 1, 1, "hard_swish")
	g.add(&nn.GlobalAveragePooling2D{}, nn.NewDense(1280, "hard_swish"), nn.NewDense(10, "softmax"))
	return g.layers
}

// squeeze multiplies each channel by a factor that depends on the means of all (squeeze and excitation). The
// hidden layer has a quarter of the units, rounded to a multiple of 8 that is at most a tenth less.
func (g *graph) squeeze(channels int) {
	in, quarter := g.mark(), channels/4
	units := (quarter + 4) / 8 * 8
	if 10*units < 9*quarter {
		units += 8
	}
	g.add(&nn.GlobalAveragePooling2D{}, nn.NewReshape(1, 1, channels),
		nn.NewConv2D(units, nn.Pair{1, 1}, "relu"), nn.NewConv2D(channels, nn.Pair{1, 1}, "hard_sigmoid"))
	g.join(g.mark(), in, true)
}

const (
	characters = 65
	window     = 64
)

// characterModel returns the model of examples/shakespeare.yaml, which has 4 blocks, a width of 128 and 4 heads, or a larger one.
func characterModel(blocks, width, heads int) []job.Section {
	e := nn.NewTokenAndPositionEmbedding(characters, window, width)
	e.Name = "embedding"
	layers := []job.Section{e}
	for range blocks {
		d := nn.NewTransformerDecoder(4*width, heads)
		d.Activation, d.NormalizeFirst, d.UseBias = "gelu", true, false
		layers = append(layers, d)
	}
	return append(layers, nn.NewLayerNormalization(), &nn.Shared{Layer: "embedding", Reverse: true}, nn.NewActivation("softmax"))
}

// decayAndClip sets the optimizer of the character model.
func decayAndClip(j *job.Job) {
	s, _ := optim.NewSpec("adamw")
	adam := s.(*optim.AdamW)
	adam.Beta2, adam.WeightDecay = 0.99, 0.1
	j.Optimizer, j.ClipNorm = adam, 1
}
