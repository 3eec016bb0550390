package traced

import (
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
)

func TestTheMomentsOfTheLargestModelHaveAPlace(t *testing.T) {
	t.Parallel()
	largest := program.Float32.Of(program.MaxElements)
	variables := []program.Variable{
		{Name: "weight", Shape: largest, Role: program.Trainable},
		{Name: "mean", Shape: largest, Role: program.Optimizer},
		{Name: "variance", Shape: largest, Role: program.Optimizer},
	}
	var p Program
	if err := p.placeVariables(variables); err != nil || p.OthersLen() != 2*largest.Len() {
		t.Errorf("the moments have %d elements (%v), want %d", p.OthersLen(), err, 2*largest.Len())
	}

	bias := program.Variable{Name: "bias", Shape: program.Float32.Of(1), Role: program.Trainable}
	err := new(Program).placeVariables(append(variables, bias))
	if err == nil || !strings.Contains(err.Error(), "weights that are not frozen have more than 2147483647") {
		t.Errorf("one more weight gives the error %v", err)
	}
}
