package sample

import (
	"math/rand/v2"
	"strconv"

	"github.com/dlnode/dlnode/observe"
	"github.com/dlnode/dlnode/train"
)

// alike pairs each digit with the one it is most often confused with.
var alike = [10]int{6, 7, 7, 5, 9, 3, 0, 2, 3, 4}

// evaluate adds the confusion matrix and the predictions of the latest epoch.
func evaluate(out *observe.Run, r *rand.Rand) {
	if len(out.Epochs) == 0 {
		return
	}
	last := out.Epochs[len(out.Epochs)-1]
	wrong := 1 - float64(last.Values["val_accuracy"])
	counts := make([][]uint64, 10)
	for i := range counts {
		counts[i] = make([]uint64, 10)
		for range 950 + r.IntN(120) {
			counts[i][guess(i, wrong, r)]++
		}
	}
	out.Confused = &observe.Confusion{Epoch: last.Number, Counts: counts}
	out.Samples = Predictions(last.Number)
}

func guess(digit int, wrong float64, r *rand.Rand) int {
	switch {
	case r.Float64() > wrong:
		return digit
	case r.IntN(2) == 0:
		return alike[digit]
	}
	return r.IntN(10)
}

// Predictions returns the predictions of an epoch. They become more confident and more accurate over time.
func Predictions(epoch int) *observe.Predictions {
	p := &observe.Predictions{Epoch: epoch}
	for i, digit := range []int{7, 2, 1, 0, 4, 1, 4, 9, 5, 9, 0, 6, 8, 3, 1, 5} {
		r := rand.New(rand.NewPCG(uint64(i), 3))
		sure := 0.995 - r.Float64()*0.9/float64(epoch)
		isRight := i != 7 || epoch > 15
		best, second := digit, alike[digit]
		if !isRight {
			best, second, sure = second, best, 0.61
		}
		rest := (1 - sure) * 0.8
		p.Samples = append(p.Samples, observe.Prediction{
			Sample: "test/" + strconv.Itoa(i), Picture: dataURL(digit, r), Label: strconv.Itoa(digit), Right: &isRight,
			Output: []observe.Choice{
				{Class: strconv.Itoa(best), Value: train.Number(sure)}, {Class: strconv.Itoa(second), Value: train.Number(rest)},
				{Class: strconv.Itoa((digit + 5) % 10), Value: train.Number(1 - sure - rest)},
			},
		})
	}
	return p
}
