"""Builds tensor programs, in the format of the Go package internal/compute/program. It imports no framework.

    _functions                the types of the format, and a builder
    _layouts, _arrays         a builder that avoids transposes; values with NumPy's operators
    _scalars                  the numbers of a step that Python can compute itself
    _random, _matrices        random numbers; triangular systems and decompositions
    _fourier                  Fourier transforms
    hlo/                      the converter from XLA's HLO
    _prune, _loops            the operations that a step needs; the bounds of its loops
    _state, _file             the variables and their stored form; the JSON form
    _compare                  the differences between two steps
    _check                    whether those between a program and its framework exceed rounding
"""
