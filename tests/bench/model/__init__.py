"""The benchmark of the built-in model beside other implementations of SigLIP 2."""
