package job_test

import (
	"fmt"
	"log"

	"github.com/dlnode/dlnode/job"
	"github.com/dlnode/dlnode/nn"
	"github.com/dlnode/dlnode/optim"
)

// A job built in Go equals the job file with the same settings, and is validated like it.
func Example() {
	j := job.Default()
	j.Model = []job.Section{nn.NewDense(1, "linear")}
	j.Loss = "mse"
	j.Optimizer = &optim.Adam{LearningRate: optim.Constant(0.01)}
	complete, _, err := j.Complete() // package train does this itself
	if err != nil {
		log.Fatal(err)
	}
	parsed, err := job.ParseWithoutData("job.yaml", []byte("{model: [dense: 1], loss: mse, learning_rate: 0.01}"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("differences:", job.Diff(complete.Canonical(), parsed.Canonical()))

	j.Epochs = -1
	_, _, err = j.Complete()
	fmt.Println(err)
	// Output:
	// differences: []
	// epochs: -1 is not allowed (want at least 1)
}
