<?xml version="1.0" encoding="UTF-8"?>
<Document xmlns="urn:iso:std:iso:20022:tech:xsd:pain.002.001.12">
  <CstmrPmtStsRpt>
    <GrpHdr>
      <MsgId>STATUS-1</MsgId>
      <CreDtTm>2026-01-01T00:00:00Z</CreDtTm>
    </GrpHdr>
    <OrgnlGrpInfAndSts>
      <OrgnlMsgId>STEPPE-2026-11-11</OrgnlMsgId>
      <OrgnlMsgNmId>pain.001.001.11</OrgnlMsgNmId>
      <OrgnlCreDtTm>2026-11-20T17:45:00</OrgnlCreDtTm>
      <GrpSts>RJCT</GrpSts>
      <StsRsnInf>
        <Rsn>
          <Cd>AM18</Cd>
        </Rsn>
        <AddtlInf>line 8: NbOfTxs claims 99999999999999999 payments, but there are 3</AddtlInf>
      </StsRsnInf>
      <StsRsnInf>
        <Rsn>
          <Cd>AM10</Cd>
        </Rsn>
        <AddtlInf>line 9: CtrlSum claims 4550.7550000000000000001, but the amounts add up to 123456789012345681451.7550001</AddtlInf>
      </StsRsnInf>
      <NbOfTxsPerSts>
        <DtldNbOfTxs>3</DtldNbOfTxs>
        <DtldSts>RJCT</DtldSts>
      </NbOfTxsPerSts>
    </OrgnlGrpInfAndSts>
    <OrgnlPmtInfAndSts>
      <OrgnlPmtInfId>SALARIES</OrgnlPmtInfId>
      <OrgnlNbOfTxs>2</OrgnlNbOfTxs>
      <OrgnlCtrlSum>4500.75</OrgnlCtrlSum>
      <PmtInfSts>RJCT</PmtInfSts>
      <StsRsnInf>
        <Rsn>
          <Cd>AM10</Cd>
        </Rsn>
        <AddtlInf>line 20: CtrlSum claims 4500.75, but the amounts add up to 123456789012345681401.7500001</AddtlInf>
      </StsRsnInf>
      <NbOfTxsPerSts>
        <DtldNbOfTxs>2</DtldNbOfTxs>
        <DtldSts>RJCT</DtldSts>
      </NbOfTxsPerSts>
      <TxInfAndSts>
        <OrgnlInstrId>S-1</OrgnlInstrId>
        <OrgnlEndToEndId>SAL-11-0001</OrgnlEndToEndId>
        <OrgnlUETR>8a562c67-ca16-48ba-b074-65581be6f001</OrgnlUETR>
        <TxSts>RJCT</TxSts>
        <StsRsnInf>
          <Rsn>
            <Cd>AM18</Cd>
          </Rsn>
          <AddtlInf>line 8: NbOfTxs claims 99999999999999999 payments, but there are 3</AddtlInf>
        </StsRsnInf>
        <StsRsnInf>
          <Rsn>
            <Cd>AM10</Cd>
          </Rsn>
          <AddtlInf>line 9: CtrlSum claims 4550.7550000000000000001, but the amounts add up to 123456789012345681451.7550001</AddtlInf>
        </StsRsnInf>
        <StsRsnInf>
          <Rsn>
            <Cd>AM10</Cd>
          </Rsn>
          <AddtlInf>line 20: CtrlSum claims 4500.75, but the amounts add up to 123456789012345681401.7500001</AddtlInf>
        </StsRsnInf>
      </TxInfAndSts>
      <TxInfAndSts>
        <OrgnlEndToEndId>SAL-11-0002</OrgnlEndToEndId>
        <TxSts>RJCT</TxSts>
        <StsRsnInf>
          <Rsn>
            <Cd>AM18</Cd>
          </Rsn>
          <AddtlInf>line 8: NbOfTxs claims 99999999999999999 payments, but there are 3</AddtlInf>
        </StsRsnInf>
        <StsRsnInf>
          <Rsn>
            <Cd>AM10</Cd>
          </Rsn>
          <AddtlInf>line 9: CtrlSum claims 4550.7550000000000000001, but the amounts add up to 123456789012345681451.7550001</AddtlInf>
        </StsRsnInf>
        <StsRsnInf>
          <Rsn>
            <Cd>AM10</Cd>
          </Rsn>
          <AddtlInf>line 20: CtrlSum claims 4500.75, but the amounts add up to 123456789012345681401.7500001</AddtlInf>
        </StsRsnInf>
        <StsRsnInf>
          <Rsn>
            <Cd>RC04</Cd>
          </Rsn>
          <AddtlInf>line 37: BICFI &quot;&lt;&amp;&gt; a very long thing that is not a bank&quot; is not a valid BIC</AddtlInf>
        </StsRsnInf>
      </TxInfAndSts>
    </OrgnlPmtInfAndSts>
    <OrgnlPmtInfAndSts>
      <OrgnlPmtInfId>SUPPLIER</OrgnlPmtInfId>
      <PmtInfSts>RJCT</PmtInfSts>
      <NbOfTxsPerSts>
        <DtldNbOfTxs>1</DtldNbOfTxs>
        <DtldSts>RJCT</DtldSts>
      </NbOfTxsPerSts>
      <TxInfAndSts>
        <OrgnlEndToEndId>INV-77</OrgnlEndToEndId>
        <TxSts>RJCT</TxSts>
        <StsRsnInf>
          <Rsn>
            <Cd>AM18</Cd>
          </Rsn>
          <AddtlInf>line 8: NbOfTxs claims 99999999999999999 payments, but there are 3</AddtlInf>
        </StsRsnInf>
        <StsRsnInf>
          <Rsn>
            <Cd>AM10</Cd>
          </Rsn>
          <AddtlInf>line 9: CtrlSum claims 4550.7550000000000000001, but the amounts add up to 123456789012345681451.7550001</AddtlInf>
        </StsRsnInf>
      </TxInfAndSts>
    </OrgnlPmtInfAndSts>
  </CstmrPmtStsRpt>
</Document>
