"""How often the running application is right about labelled photos, whatever its model. Standard library only."""
