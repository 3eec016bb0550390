package step

import (
	"context"
	"testing"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
	"github.com/dlnode/dlnode/internal/testutil/realdata"
	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
)

// One epoch of 30000 samples gives accuracies of 0.9518 and 0.8458. The limits are lower, so that a
// change of the rounding doesn't fail the test.
func TestConvolutionsAndLSTMsLearnMNIST(t *testing.T) {
	longtest.Only(t)
	dir := realdata.MNISTCache(t)
	train, test, err := dataset.Open(context.Background(), &dataset.MNIST{}, dataset.Env{CacheDir: dir, Offline: true})
	if err != nil {
		t.Fatal(err)
	}
	conv := nn.NewConv2D(8, nn.Pair{3, 3}, "linear")
	conv.Strides, conv.UseBias = nn.Pair{2, 2}, false
	for name, c := range map[string]struct {
		model []job.Section
		least float64
	}{
		"images": {[]job.Section{
			nn.NewReshape(28, 28, 1), conv, nn.NewBatchNormalization(), nn.NewActivation("relu"), nn.NewConv2D(16, nn.Pair{3, 3}, "relu"),
			nn.NewMaxPooling2D(nn.Pair{2, 2}), nn.NewFlatten(), nn.NewDropout(0.2), nn.NewDense(10, "softmax"),
		}, 0.93},
		"sequences": {[]job.Section{nn.NewLSTM(32), nn.NewDense(10, "softmax")}, 0.80},
	} {
		t.Run(name, func(t *testing.T) {
			j := job.Default()
			j.Data, j.Model, j.Loss, j.Metrics = &dataset.MNIST{}, c.model, "sparse_categorical_crossentropy", []string{"accuracy"}
			j.Batch, j.Epochs = job.Batch{Global: 64, Microbatch: 32}, 1
			task := must(NewTask(j, dataset.Slice(train, 0, 30000), test))(t)
			got := must(task.Evaluate(t.Context(), finalState(t, task).Params(), test))(t)
			t.Logf("loss %.4f, accuracy %.4f", got.Scalars[0], got.Scalars[1])
			if got.Scalars[1] < c.least {
				t.Errorf("accuracy %v on the test samples, want at least %v", got.Scalars[1], c.least)
			}
		})
	}
}
