"""Expresses PyTorch's ATen operators in the format of tensor programs. PyTorch decomposes all that have no rule.

    _table                    the rules by name, and what they may use
    _pointwise, _sums         element-wise operators and new tensors; reductions, sorting and products
    _indices, _views          gathers and scatters; the operators whose results share memory
    _images                   convolutions, pooling and resampling
    _layers                   normalizations, softmax and losses, in the forms that divide well among microbatches
    _noise                    random numbers
    _recurrent                the loops of LSTM, GRU and RNN
"""

from dlnode.torch._rules import _images, _indices, _layers, _noise, _pointwise, _sums

__all__ = ["_images", "_indices", "_layers", "_noise", "_pointwise", "_sums"]  # they fill the table
