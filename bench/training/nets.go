package training

import (
	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// net is a network and the shape of its samples, whose values are random. peer.py
// and peer_jax.py define the same networks under the same names.
type net struct {
	name      string
	about     string
	batches   []int
	layers    func() []job.Section
	loss      string
	samples   int // before the last, incomplete batch is dropped
	info      dataset.Info
	below     int // inputs are integers from 0 to below-1; 0: real numbers in [-1, 1)
	conv      bool
	recipe    func(*job.Job) // changes the optimizer; nil: Adam with its defaults
	slow      bool           // a step takes about a second
	onlyTorch bool           // peer_jax.py doesn't have it

	// length returns the tokens of sample i, which is padded with zeros; nil: there is no padding. Since steps then differ, each window is an epoch.
	length func(i int) int
}

const (
	oneOfMany = "sparse_categorical_crossentropy"
	yesOrNo   = "binary_crossentropy"
)

var text = dataset.Info{Name: "text", Input: []int{window}, Target: window, Classes: characters, Sequence: true}

var nets = []net{
	{
		name: "mlp", about: "MLP 784-128-10", batches: []int{32, 512},
		layers: func() []job.Section {
			return []job.Section{nn.NewDense(128, "relu"), nn.NewDense(10, "softmax")}
		},
		loss: oneOfMany, samples: 60000, info: dataset.Info{Name: "digits", Input: []int{784}, Target: 1, Classes: 10},
	},
	{
		name: "widemlp", about: "MLP 784-1024-1024-10", batches: []int{128},
		layers: func() []job.Section {
			return []job.Section{nn.NewDense(1024, "relu"), nn.NewDense(1024, "relu"), nn.NewDense(10, "softmax")}
		},
		loss: oneOfMany, samples: 60000, info: dataset.Info{Name: "digits", Input: []int{784}, Target: 1, Classes: 10},
	},
	{
		name: "mnistcnn", about: "MNIST CNN", batches: []int{128}, conv: true,
		layers: func() []job.Section {
			return []job.Section{
				conv(32), conv(64), nn.NewMaxPooling2D(nn.Pair{2, 2}),
				nn.NewFlatten(), nn.NewDense(128, "relu"), nn.NewDense(10, "softmax"),
			}
		},
		loss: oneOfMany, samples: 60000, info: dataset.Info{Name: "digits", Input: []int{28, 28, 1}, Target: 1, Classes: 10},
	},
	{
		name: "lstm", about: "LSTM", batches: []int{128},
		layers: func() []job.Section {
			return []job.Section{nn.NewEmbedding(10000, 128), nn.NewLSTM(128), nn.NewDense(1, "sigmoid")}
		},
		loss: yesOrNo, samples: 25000, info: dataset.Info{Name: "reviews", Input: []int{200}, Target: 1, Classes: 2}, below: 10000,
	},
	{
		name: "catsdogs", about: "cats-vs-dogs CNN", batches: []int{32}, conv: true,
		layers: func() []job.Section {
			return []job.Section{
				conv(32), nn.NewMaxPooling2D(nn.Pair{2, 2}), conv(64), nn.NewMaxPooling2D(nn.Pair{2, 2}),
				conv(128), nn.NewMaxPooling2D(nn.Pair{2, 2}),
				nn.NewFlatten(), nn.NewDense(512, "relu"), nn.NewDense(1, "sigmoid"),
			}
		},
		loss: yesOrNo, samples: 512, info: dataset.Info{Name: "photographs", Input: []int{150, 150, 3}, Target: 1, Classes: 2},
	},
	{
		name: "resnet18", about: "ResNet-18, 32×32", batches: []int{32}, conv: true, slow: true, onlyTorch: true,
		layers: resNet18,
		loss:   oneOfMany, samples: 512, info: dataset.Info{Name: "images", Input: []int{32, 32, 3}, Target: 1, Classes: 10},
	},
	{
		name: "mobilenetv3", about: "MobileNetV3-Large, 224×224", batches: []int{32}, conv: true, slow: true, onlyTorch: true,
		layers: mobileNetV3,
		loss:   oneOfMany, samples: 128, info: dataset.Info{Name: "photographs", Input: []int{224, 224, 3}, Target: 1, Classes: 10},
	},
	{
		name: "characters", about: "character transformer", batches: []int{12}, recipe: decayAndClip, onlyTorch: true,
		layers: func() []job.Section { return characterModel(4, 128, 4) },
		loss:   oneOfMany, samples: 12000, below: characters, info: text,
	},
	{
		name: "characters10", about: "character transformer, 7.9 million parameters", batches: []int{12}, recipe: decayAndClip, onlyTorch: true,
		layers: func() []job.Section { return characterModel(10, 256, 8) },
		loss:   oneOfMany, samples: 12000, below: characters, info: text,
	},
	miniLM("uneven", "uneven texts", sentences, sentenceLength),
	miniLM("sorted", "uneven texts, sorted for PyTorch", sentences, sentenceLength),
	miniLM("filled", "texts of 128 tokens", 16, func(int) int { return bertLength }),
}

func conv(filters int) job.Section { return nn.NewConv2D(filters, nn.Pair{3, 3}, "relu") }

// named returns the net of that name, or nil.
func named(name string) *net {
	for i := range nets {
		if nets[i].name == name {
			return &nets[i]
		}
	}
	return nil
}

// turn returns the work of one process that trains the net.
func (n *net) turn(batch, threads, micro int, seconds float64) turn {
	t := turn{Net: n.name, Batch: batch, Threads: threads, Micro: micro, WarmUp: 5, Seconds: seconds, Windows: 10, Pauses: true}
	t.Samples = n.samples / batch * batch // the loops of the peers drop an incomplete batch
	if n.slow {
		t.WarmUp, t.Windows = 4, 6 // dlnode may compute an early step twice, to find the grids of its sums
	}
	if n.length != nil {
		t.Windows, t.Steps = 3, t.Samples/batch
		for i := range t.Samples {
			t.Lengths = append(t.Lengths, n.length(i))
		}
	}
	return t
}
