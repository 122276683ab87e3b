apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
    - resources:
        - secrets
      providers:
        - secretbox:
            keys:
                - name: key1
                  secret: ENC[AES256_GCM,data:FrTVeQDSCaoS9Zu7Ih0JA3Q9JxWsY0j7kjNwDQoc+kyy7/9MkicVgEn5Yj4=,iv:B0MjCjHy5hu0NSVUzjlnlu5Xg7E3k7qz+EZSZbo3RAc=,tag:9DRMFB08B/aRBIWzoNtl1Q==,type:str]
        - identity: {}
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBwUktvZzNmSjhqak55Zll0
            Z2lOUHgzMERvdmF2elBkTGxMWUtUR0pMOUdVClZ6NEtOSGljNHFWd2FLZUZJVjdM
            azJOcjJXNG9OWVVPVlFGbCtmai9TbGcKLS0tIGlYSWJhTHA5SS9iVjM4K2lBbHM4
            RUQwbWFNajhqYk5oQzRsb1gyY1EvWDQKLiuiFzLCDbs1rWK5CeszHouL4Qf7tDuT
            JaTlAoFKXWxzuyme+G2h660i9aakWHPHUVZ2sIB+RhMQn9gGyrsHcw==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBlYjVCVDJUeEpERFduVDYy
            RXhoVmpIUzdEVDJxMjA4YWNWUmYxZFNHR0ZBCmVvQldyNUNVd0tFTGhTUTk1QU94
            MkZBYjZhNTVxRmFlRVlVUFpTQXdzNHcKLS0tIDFidzFORU8vanQyQndhaFBRaFRa
            RkUxSU1FcUNVL2lML09DNmxsUDk4VEkK9tAJExyhSjvOsfC3qcNuiUBw5WB+wffV
            8agvVN7AKOK5RlquVwPx2cjEmUqsTxUJcU98mdKcGlQWOABMeqLtZg==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1ymyk4hyan0epqa0f9xx00zl03q4d3rz2449nmx9gzn3wqq0ee3tspnm4t8
    encrypted_regex: ^secret$
    lastmodified: "2026-12-24T01:54:52Z"
    mac: ENC[AES256_GCM,data:vk8RS8m0FbbydfjaNotXjYqZsQtzctenRCJoAGSz1VtwVbQ2bg5dTyB1U9i209W8mTxROPCbGWSzAqBUak0aaOjZVwADgKdwfnrigNihJY/G5EQjS8ZaS7BsTV5jHNal0qidWQ2Y0GTi3glYDGyf3u+Chh53kZCvYuGiemQexUg=,iv:1490qwJeIdxtLHS0ioyMhTeTqLMwuO3wL6wRsdxjDso=,tag:gR9TflPuKi28/zoXxoH/sA==,type:str]
    version: 3.13.3
