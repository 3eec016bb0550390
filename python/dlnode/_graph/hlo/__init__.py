"""Converts XLA's HLO to functions of the format.

    _proto, _module           HLO, from its protocol buffer
    _convert                  calls, tuples and control flow
    _rules, _patterns         the other instructions; the scalar functions of reductions and sorts
    _dynamic, _complex        lengths that depend on the data; complex numbers
    _dialect                  assertions, and the results that depend on the framework
    _windows                  windows whose function the format cannot name
    _special                  erf and erfc, which XLA has expanded
"""
