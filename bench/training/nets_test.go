package training

import (
	"testing"

	"github.com/dlnode/dlnode/nn"
)

// The numbers are those of torchvision 0.29, and of the model in examples/shakespeare.yaml.
func TestPublishedNetworksHaveTheirPeersParameters(t *testing.T) {
	for name, want := range map[string]int{"resnet18": 11_173_962, "mobilenetv3": 4_214_842, "characters": 804_224, "characters10": 7_902_976} {
		n := named(name)
		spec := nn.Spec{Loss: n.loss}
		for _, l := range n.layers() {
			spec.Layers = append(spec.Layers, l.(nn.LayerSpec))
		}
		m, err := nn.Build(spec, n.info.Input, nn.Target{Len: n.info.Target, Classes: n.info.Classes, Sequence: n.info.Sequence})
		if err != nil {
			t.Fatal(err)
		}
		got := 0
		for _, tensor := range m.Tensors() {
			if tensor.Use == nn.Weight {
				got += tensor.Len
			}
		}
		if got != want {
			t.Errorf("%s has %d parameters, want %d", name, got, want)
		}
	}
}

func TestATurnReportsWhereItsTimeWent(t *testing.T) {
	r, err := (&turn{Net: "mlp", Batch: 32, Threads: 1, Micro: 32, Samples: 64, WarmUp: 3, Seconds: 0.5, Windows: 2}).run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var sum float64
	for _, share := range r.Spent {
		sum += share
	}
	if len(r.Rates) != 2 || !near(sum, 1) || r.Spent[products] == 0 {
		t.Errorf("rates %v, shares %.3f; want two rates, and shares with products that add up to 1", r.Rates, r.Spent)
	}
}
