token: ENC[AES256_GCM,data:YM5cRrdc,iv:cUOtfWUePC8OhnZGke3+ILygBveGGLLrgBsJ0/pcQWg=,tag:tnw8vTgP2rgCFHkw//BN4Q==,type:str]
sops:
    age:
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSBnREkzMnZ0enBqdkNLYXVa
            V21QZjhwQUZXVktUNUN6K2RpWkorVmRlN200CmVkb1RBUmxzbm5DT1huM1hHblFy
            cEwxM1BPV2tUUkxTbmMvTEF0UVo1Q1kKLS0tIG4xMXh3RDJXU1Q3WFNUTXdQZE54
            ZVd4ZHdneEwrRkxGT0wxV0lKYzJNT1kKOWd7iK5qqlGZHx+MZpJTVbZ8mG/bD5HP
            B0i+jaagMJk0OE5EBrH1KR1KOv14psZfJCBAJdygqcaZdXn2YnH0Ww==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1c5hw0dajxpqea8lvml4q6y4kwf6gddy6h2dp4wnwf2njgchna3hsjhc0uj
        - enc: |
            -----BEGIN AGE ENCRYPTED FILE-----
            YWdlLWVuY3J5cHRpb24ub3JnL3YxCi0+IFgyNTUxOSA2dG9kV0c0ZThPVVBaTW9W
            TXg1K0tXZUZkeXlzdXF0SDM4T29WWkR2OGhnCkF6bVh4VWh5VmR0bmtDem1CVEg1
            cUNOMzRqNnFVQXJlVlBqeTB6UEh1Q2cKLS0tIHBVa0hUeDc5cDZUVWJzV1JLanp2
            OUt2ZHF3N2VUYUoydk1xMzFwMlZxRU0KyBmBETg6fQPlD1FGzBKIbns7wsim37c1
            Jz2iIi0d7iH4TjTnM3z6rcqugPrdS+spIbhxIM2ES4teNmK5bvgh8Q==
            -----END AGE ENCRYPTED FILE-----
          recipient: age1ymyk4hyan0epqa0f9xx00zl03q4d3rz2449nmx9gzn3wqq0ee3tspnm4t8
    lastmodified: "2027-01-08T17:09:11Z"
    mac: ENC[AES256_GCM,data:OeCwSHKH8GcYOmYmEGr8TxVuYL2rL3mZbO287wOEBaI4zc55BoOdtDCGWtLji4C1ktmrUir8O+cAn17R1s/f2vQ3uMYHlfIt8O1tg/FIlA3jb/f1o6MHeSOCcyc7GGHzVxMuLZw4jCSDvT2wpWdWfwIEQTB3nOrzYjtBI4lFwq4=,iv:64gpyR+JAIKYAyANtPSgtvureplKj/OZi/H9OG3Hrew=,tag:0JsVOPwFcBr1LARx2eUdlQ==,type:str]
    unencrypted_suffix: _unencrypted
    version: 3.13.1
