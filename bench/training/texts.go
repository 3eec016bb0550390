package training

import (
	"math"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

const (
	bertTokens = 30522
	bertLength = 128
)

// miniLM returns the row that fine-tunes a classifier of the size of all-MiniLM-L6-v2. length returns the number of tokens of each sample.
func miniLM(name, texts string, samples int, length func(i int) int) net {
	return net{
		name: name, about: "MiniLM, " + texts, batches: []int{16}, slow: true, onlyTorch: true, length: length,
		layers: func() []job.Section {
			e := nn.NewTokenAndPositionEmbedding(bertTokens, 512, 384)
			e.MaskZero = true
			layers := []job.Section{e, nn.NewLayerNormalization()}
			for range 6 {
				block := nn.NewTransformerEncoder(1536, 12)
				block.Activation = "gelu"
				layers = append(layers, block)
			}
			return append(layers, &nn.Cropping1D{Cropping: nn.Border{0, bertLength - 1}}, nn.NewFlatten(), nn.NewDense(384, "tanh"), nn.NewDense(2, "softmax"))
		},
		recipe: func(j *job.Job) {
			s, _ := optim.NewSpec("adamw")
			j.Optimizer = s
		},
		loss: oneOfMany, samples: samples, below: bertTokens, info: dataset.Info{Name: "sentences", Input: []int{bertLength}, Target: 1, Classes: 2},
	}
}

// sentences is the number of texts of uneven length.
const sentences = 64

// sentenceLength returns the length of one of these: quantile i of an exponential distribution, from 3 to 102 tokens and 23 in the mean.
func sentenceLength(i int) int { return 3 + int(-20.6*math.Log((float64(i)+0.5)/sentences)) }
