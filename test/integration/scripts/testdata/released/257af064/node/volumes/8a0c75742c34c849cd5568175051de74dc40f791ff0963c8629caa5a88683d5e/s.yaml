token: not-a-real-one
