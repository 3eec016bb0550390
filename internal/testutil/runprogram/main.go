// Command runprogram checks a tensor program and runs one of its steps, so that tests in Python can compare the results
// with those of Keras.
//
//	runprogram -program FILE
//	runprogram -program FILE [-kind test] [-batch N] [-fast] -out RESULTS INPUTS...
//
// The first form only checks the file. INPUTS and RESULTS are safetensors files. Together the inputs have each variable
// under its name, and the batch tensors as "batch/0", "batch/1" and so on. The results have the next state under the
// same names, and each log as "log/NAME". A failure is a panic, since only cmd/dlnode may call os.Exit.
package main

import (
	"flag"
	"fmt"
	"os"

	"github.com/dlnode/dlnode/internal/compute/program"
	"github.com/dlnode/dlnode/internal/compute/program/fast"
	"github.com/dlnode/dlnode/internal/compute/program/plain"
)

// options are the command's flags and arguments.
type options struct {
	program   string
	kind      string
	batchSize int
	isFast    bool
	out       string
	inputs    []string
}

func main() {
	var o options
	flag.StringVar(&o.program, "program", "", "the program's JSON file")
	flag.StringVar(&o.kind, "kind", string(program.Train), "the kind of step: train or test")
	flag.IntVar(&o.batchSize, "batch", 0, "the step's batch size (default: that of the tensor batch/0)")
	flag.BoolVar(&o.isFast, "fast", false, "run the step with package fast instead of package plain")
	flag.StringVar(&o.out, "out", "", "the file for the results (default: only check the program)")
	flag.Parse()
	o.inputs = flag.Args()
	if err := run(o); err != nil {
		panic(err)
	}
}

func run(o options) error {
	data, err := os.ReadFile(o.program)
	if err != nil {
		return err
	}
	file, err := program.Read(data)
	if err != nil || o.out == "" {
		return err
	}
	tensors, err := readTensors(o.inputs)
	if err != nil {
		return err
	}
	if first := tensors["batch/0"]; o.batchSize == 0 && first.Rank() > 0 {
		o.batchSize = first.Dims[0]
	}
	step := file.Step(program.Kind(o.kind), o.batchSize)
	if step == nil {
		return fmt.Errorf("%s has no %s step for batch size %d", o.program, o.kind, o.batchSize)
	}
	inputNames, outputNames := names(file, step)
	inputs := make([]program.Tensor, len(inputNames))
	for i, name := range inputNames {
		var ok bool
		if inputs[i], ok = tensors[name]; !ok {
			return fmt.Errorf("the inputs lack the tensor %q", name)
		}
	}
	outputs, err := execute(step.Function, inputs, o.isFast)
	if err != nil {
		return err
	}
	if err := program.Violation(step.Assertions, outputs); err != nil {
		return err
	}
	return writeTensors(o.out, outputNames, outputs[:len(outputNames)])
}

func execute(f *program.Function, inputs []program.Tensor, isFast bool) ([]program.Tensor, error) {
	if !isFast {
		return plain.Run(f, inputs, nil)
	}
	if err := f.CheckInputs(inputs); err != nil {
		return nil, err
	}
	var outputs []program.Tensor
	for _, s := range f.OutputShapes() {
		outputs = append(outputs, program.NewTensor(s))
	}
	plan := fast.Compile(f, fast.Options{})
	return outputs, fast.NewWorkspace(plan).Run(plan, inputs, outputs, nil, nil)
}

// names returns the names of a step's inputs and outputs.
func names(file *program.File, step *program.Step) (inputs, outputs []string) {
	for _, v := range file.State {
		inputs, outputs = append(inputs, v.Name), append(outputs, v.Name)
	}
	for i := range len(step.Function.Inputs) - len(file.State) {
		inputs = append(inputs, fmt.Sprint("batch/", i))
	}
	for _, log := range step.Logs {
		outputs = append(outputs, "log/"+log)
	}
	return inputs, outputs
}
