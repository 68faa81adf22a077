rules:
  # It asks for `uses: $/PATH`, which actionlint 1.7.12 rejects. No job checks out another commit for `./PATH` to find.
  self-repository:
    disable: true
