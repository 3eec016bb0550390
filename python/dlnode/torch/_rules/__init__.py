"""Expresses PyTorch's ATen operators in the format of tensor programs. PyTorch decomposes all that have no rule.

    _table                    the rules by name, and what they may use
    _pointwise, _sums         element-wise operators and new tensors; reductions, sorting and products
    _indices, _views          gathers and scatters; the operators whose results share memory
    _images                   convolutions, pooling and resampling
    _layers                   normalizations, softmax and losses, in the forms that divide well among microbatches
    _special, _matrices       functions such as lgamma; linear systems
    _ctc                      connectionist temporal classification
    _complex                  complex numbers as pairs of real ones; Fourier transforms
    _noise                    random numbers
    _recurrent                the loops of LSTM, GRU and RNN
    _composites               functions that are written with simpler ones of PyTorch, which derives their gradients
    _remedies                 what a user can do about an operator without a rule
"""

from dlnode.torch._rules import _ctc, _images, _indices, _layers, _matrices, _noise, _pointwise, _special, _sums

# They fill the table.
__all__ = ["_ctc", "_images", "_indices", "_layers", "_matrices", "_noise", "_pointwise", "_special", "_sums"]
