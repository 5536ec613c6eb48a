package shanraq.client;

import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.GeneralSecurityException;
import java.security.KeyFactory;
import java.security.KeyStore;
import java.security.PrivateKey;
import java.security.PublicKey;
import java.security.cert.Certificate;
import java.security.cert.CertificateFactory;
import java.security.spec.PKCS8EncodedKeySpec;
import java.util.Arrays;
import java.util.Base64;
import java.util.regex.Pattern;
import javax.net.ssl.KeyManager;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManager;
import javax.net.ssl.TrustManagerFactory;

/** Builds a TLS context from PEM files. */
final class Tls {
  private static final Pattern PEM_KEY =
      Pattern.compile("-----BEGIN (RSA |EC )?PRIVATE KEY-----([A-Za-z0-9+/=\\s]+)-----END");

  private Tls() {}

  static SSLContext context(Options options) {
    if ((options.certificate == null) != (options.certificateKey == null)) {
      throw new IllegalArgumentException("set both the client certificate and its key, or neither");
    }
    try {
      var context = SSLContext.getInstance("TLS");
      context.init(
          options.certificate == null
              ? null
              : identity(options.certificate, options.certificateKey),
          options.caFile == null ? null : trust(options.caFile),
          null);
      return context;
    } catch (IOException | GeneralSecurityException e) {
      throw new IllegalArgumentException("cannot load the TLS files: " + e, e);
    }
  }

  private static TrustManager[] trust(Path file) throws IOException, GeneralSecurityException {
    var store = emptyStore();
    for (var certificate : certificates(file)) {
      store.setCertificateEntry("ca" + store.size(), certificate);
    }
    var factory = TrustManagerFactory.getInstance(TrustManagerFactory.getDefaultAlgorithm());
    factory.init(store);
    return factory.getTrustManagers();
  }

  private static KeyManager[] identity(Path chainFile, Path keyFile)
      throws IOException, GeneralSecurityException {
    var chain = certificates(chainFile);
    var store = emptyStore();
    store.setKeyEntry("client", privateKey(keyFile, chain[0].getPublicKey()), new char[0], chain);
    var factory = KeyManagerFactory.getInstance(KeyManagerFactory.getDefaultAlgorithm());
    factory.init(store, new char[0]);
    return factory.getKeyManagers();
  }

  private static KeyStore emptyStore() throws IOException, GeneralSecurityException {
    var store = KeyStore.getInstance("PKCS12");
    store.load(null, null);
    return store;
  }

  private static Certificate[] certificates(Path file)
      throws IOException, GeneralSecurityException {
    try (var input = Files.newInputStream(file)) {
      var certificates = CertificateFactory.getInstance("X.509").generateCertificates(input);
      if (certificates.isEmpty()) {
        throw new IOException(file + " contains no certificate");
      }
      return certificates.toArray(Certificate[]::new);
    }
  }

  private static PrivateKey privateKey(Path file, PublicKey publicKey)
      throws IOException, GeneralSecurityException {
    var pem = PEM_KEY.matcher(Files.readString(file));
    if (!pem.find()) {
      throw new IOException(file + " contains no unencrypted private key");
    }
    var der = Base64.getMimeDecoder().decode(pem.group(2));
    var pkcs8 = pem.group(1) == null ? der : toPkcs8(der, publicKey.getEncoded());
    return KeyFactory.getInstance(publicKey.getAlgorithm())
        .generatePrivate(new PKCS8EncodedKeySpec(pkcs8));
  }

  /** The JDK reads only PKCS #8: a version, the public key's algorithm, and the inner key. */
  static byte[] toPkcs8(byte[] key, byte[] publicKey) {
    int algorithmStart = publicKey[1] < 0 ? 2 + (publicKey[1] & 0x7f) : 2;
    int algorithmLength = 2 + publicKey[algorithmStart + 1];
    var content = ByteBuffer.allocate(3 + algorithmLength + 4 + key.length);
    content.put(new byte[] {0x02, 1, 0}).put(publicKey, algorithmStart, algorithmLength);
    putDer(content, 0x04, key);
    var sequence = ByteBuffer.allocate(4 + content.position());
    putDer(sequence, 0x30, Arrays.copyOf(content.array(), content.position()));
    return Arrays.copyOf(sequence.array(), sequence.position());
  }

  private static void putDer(ByteBuffer output, int tag, byte[] value) {
    output.put((byte) tag);
    if (value.length > 0xff) {
      output.put((byte) 0x82).put((byte) (value.length >> 8));
    } else if (value.length > 0x7f) {
      output.put((byte) 0x81);
    }
    output.put((byte) value.length).put(value);
  }
}
