apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
    - resources:
        - secrets
      providers:
        - secretbox:
            keys:
                - name: key1
                  secret: ENC[AES256_GCM,data:tvAvNxFeqRFer1ebHnhTyXJ5QhpIO6rhyXLwVkSrkJj1u0AS2VZInkNNT1w=,iv:bl74fBiP9WIXmxU8C5wTycGfLvd6510CBCY2FQ541+k=,tag:MGfrLiAgq8I3Gx2Sv0Nfpg==,type:str]
        - identity: {}
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSB4NHpXb1lnMXIzS2xuQURT
            TGFRcUx2dG0vOWNRdXJCUmxjSENIczQxVng0CnF0VFJGdG9yUU5hU25jR0RPWG1D
            M0llSXRqdW5KVDNibFMxczFKZzBQR00KLS0tICs4U1h3RHJGQlNCZmt5cVRWd01w
            ZFp2NXdtYnlHQlBqRnVPM0M2aS9CeEEKbCKfc+GbLrQ+RWaTpDfXrmECJCJbC66i
            1WDmxhW5SlpiYqaeQtCsAh+UkBz00e6bfMPN55dQqjI5D3wKr6Scug==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1ymyk4hyan0epqa0f9xx00zl03q4d3rz2449nmx9gzn3wqq0ee3tspnm4t8
    encrypted_regex: ^secret$
    lastmodified: "2026-12-24T01:54:53Z"
    mac: ENC[AES256_GCM,data:jRuzSuAfPR9PdliRr4uC7jWit+wBNCOd3w7GsWnGW6KUyO3oac02K1da6bA/1K0Q+zXrTytCGpL+MR4nS+qK/rpYwfHTfph0YYhMwtQk56VrppWhIUVPJ8K/OBVlXXWm+pYVNxcE8qZ6Ib/ezKuTBZG45yaAY7vn5FbV8bOX8mo=,iv:soqBo4IGWA2SM9V70QqUez3SBKSazs9BmWTv7gXAiMI=,tag:UlnQulgmpLbgMNEdtEKHlg==,type:str]
    version: 3.13.3
