package family

import "github.com/dlnode/dlnode/nn"

// languageHead adds the input of a language model, and the layers that turn its hidden states into the probabilities of the next
// token. A tied head uses the table of the layer named "embeddings".
func (n *network) languageHead(d *directory, vocabulary int, tied bool) {
	const name = "lm_head"
	n.Length = min(n.Length, maxLogits/vocabulary)
	n.languageInput(d)
	if tied {
		n.ignore(name + ".weight")
		n.add(&nn.Shared{Layer: "embeddings", Reverse: true, Place: nn.Place{Name: name}}, nn.NewActivation("softmax"))
		return
	}
	head := nn.NewDense(vocabulary, "softmax")
	head.Name, head.UseBias = name, false
	n.add(head)
	n.tensor(name+".weight", linearAxes, name+"/kernel")
}

// maxLogits is the limit of package nn on the outputs for one sample. It shortens the context of a model with a large vocabulary.
const maxLogits = 1 << 30

// minEpsilon is a lower limit of positive numbers that remain positive in float32.
const minEpsilon = 1e-30

// number returns a number in a range. With a fallback outside the range, the key is required.
func (s *settings) number(key string, fallback, least, most float64) float64 {
	v := get(s, key, fallback)
	if v < least || v > most {
		s.reject(key, "a number from %g to %g", least, most)
		return least
	}
	return v
}
