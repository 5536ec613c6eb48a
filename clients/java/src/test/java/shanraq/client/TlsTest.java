package shanraq.client;

import static org.junit.jupiter.api.Assertions.assertArrayEquals;

import java.security.KeyPairGenerator;
import java.util.Arrays;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class TlsTest {
  @ParameterizedTest
  @CsvSource({"RSA,2048,26", "EC,256,28"})
  void traditionalKeysAreWrappedAsPkcs8(String algorithm, int bits, int headerBytes)
      throws Exception {
    var generator = KeyPairGenerator.getInstance(algorithm);
    generator.initialize(bits);
    var pair = generator.generateKeyPair();
    var pkcs8 = pair.getPrivate().getEncoded();
    var traditional = Arrays.copyOfRange(pkcs8, headerBytes, pkcs8.length);
    assertArrayEquals(pkcs8, Tls.toPkcs8(traditional, pair.getPublic().getEncoded()));
  }
}
