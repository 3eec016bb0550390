package sample

import (
	"fmt"
	"math/rand/v2"

	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// Homes returns a tabular regression run.
func Homes() observe.Run {
	r := withoutResults("homes", nil)
	random := rand.New(rand.NewPCG(1, 6))
	for i := range 16 {
		area, rooms := 50+random.IntN(150), 1+random.IntN(6)
		price := 2900*area + 12000*rooms
		r.Samples.Samples = append(r.Samples.Samples, observe.Prediction{
			Sample: fmt.Sprint("row ", i+2), Text: fmt.Sprintf("area %d, rooms %d, built %d, heating gas", area, rooms, 1900+random.IntN(120)),
			Label: fmt.Sprint(price), Output: []observe.Choice{{Value: train.Number(float64(price) * (1 + 0.06*random.NormFloat64()))}},
		})
	}
	return r
}

// Reviews returns a sentiment classification run.
func Reviews() observe.Run {
	r := withoutResults("reviews", []string{"negative", "positive"})
	r.Confused = &observe.Confusion{Epoch: 12, Counts: [][]uint64{{2204, 296}, {321, 2179}}}
	texts := []string{
		"I have seen this film three times now, and each time I find something new in it. The cast is wonderful, and the music stays with you",
		"Two hours of my life that nobody gives back. The plot has holes, the jokes are old, and the camera shakes as if it were cold",
	}
	for i := range 16 {
		label, said := i%2, i%2
		if i == 5 {
			said = 1 - label
		}
		sure := train.Number(0.97 - 0.02*float64(i))
		r.Samples.Samples = append(r.Samples.Samples, observe.Prediction{
			Sample: fmt.Sprint("row ", i+2), Text: texts[1-label], Label: r.Classes[label], Right: new(said == label),
			Output: []observe.Choice{{Class: r.Classes[said], Value: sure}, {Class: r.Classes[1-said], Value: 1 - sure}},
		})
	}
	return r
}

// withoutResults is a run without a confusion matrix and predictions.
func withoutResults(name string, classes []string) observe.Run {
	r := Digits()
	r.Name, r.Job, r.Classes, r.Confused = name, name, classes, nil
	r.Samples = &observe.Predictions{Epoch: 12}
	return r
}
